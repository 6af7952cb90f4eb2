// Logging in with an access key: the browser signs the request as an AWS SDK would (Signature Version 4), and the secret does not
// leave it.
import { act } from './api.js';

const bytes = (text) => new TextEncoder().encode(text);
const hex = (buffer) => [...new Uint8Array(buffer)].map((b) => b.toString(16).padStart(2, '0')).join('');
const sum = async (text) => hex(await crypto.subtle.digest('SHA-256', bytes(text)));

async function mac(key, text) {
  const imported = await crypto.subtle.importKey('raw', key, { name: 'HMAC', hash: 'SHA-256' }, false, ['sign']);
  return crypto.subtle.sign('HMAC', imported, bytes(text));
}

export async function sign(id, secret) {
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, ''), scope = `${time.slice(0, 8)}/us-east-1/sqs/aws4_request`;
  const request = ['POST', '/console/api/login', '', `host:${location.host}`, `x-amz-date:${time}`, '', 'host;x-amz-date', await sum('{}')].join('\n');
  let key = bytes(`AWS4${secret}`);
  for (const part of scope.split('/')) key = await mac(key, part);
  const signature = hex(await mac(key, ['AWS4-HMAC-SHA256', time, scope, await sum(request)].join('\n')));
  await act('login', {}, { headers: { 'X-Amz-Date': time, Authorization: `AWS4-HMAC-SHA256 Credential=${id}/${scope}, SignedHeaders=host;x-amz-date, Signature=${signature}` } });
}
