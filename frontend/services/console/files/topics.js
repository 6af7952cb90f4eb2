// Topics: who gets their messages, and what keeps a subscriber from getting them.
import { html, each } from './page/template.js';
import { count, lasting, many, rate } from './words.js';
import { flowPicture } from './flow.js';
import { problemList } from './overview.js';
import { ofAccount } from './activity.js';
import { addDeadLetters, createTopic, deleteTopic, publish, subscribe, unsubscribe } from './topicdialogs.js';
import { traceLink } from './trace.js';
import { mayChange } from './permissions.js';

export function topicsPage(view) {
  let filter = '', later = 0;
  const type = (event) => {
    filter = event.target.value.trim();
    clearTimeout(later);
    later = setTimeout(view.look, 120);
  };
  return {
    title: 'Topics',
    resource: () => `topics?${new URLSearchParams({ account: view.account, filter })}`,
    leave: () => clearTimeout(later),
    draw(data) {
      return html`<div class="head"><h1>Topics</h1>
          <input type="search" aria-label="Filter by name prefix" placeholder="Name prefix  ( / )" .value=${filter} @input=${type} spellcheck="false" autocomplete="off">
          ${mayChange() ? html`<button class="main" @click=${() => createTopic(view)}>Create a topic</button>` : ''}</div>${ofAccount(view)}
        ${!data ? '' : data.rows.length ? html`<table class="queues"><thead><tr><th class="name">Topic</th><th class="wide">Subscriptions</th><th>Published</th><th>Not delivered yet</th></tr></thead>
          <tbody>${each(data.rows, (t) => t.name, (t) => html`<tr><td class="name"><a href=${`/console/topics/${t.account}/${t.name}`}>${t.name}</a>${
            t.problem ? html` <span class="badge" data-label="failing">failing</span>
            <small class="wrong wide">${t.problem}</small>` : ''}</td>
            <td class=${t.subscriptions ? 'wide' : 'wide zero'}>${count(t.subscriptions)}</td><td class=${t.published ? '' : 'zero'}>${rate(t.published)}/s</td><td class=${t.waiting ? '' : 'zero'}>${count(t.waiting)}</td></tr>`)}</tbody></table>
          ${data.more ? html`<p class="soft">Showing the first ${count(data.rows.length)}. Filter by name.</p>` : ''}`
        : html`<p>${filter ? `No topic has a name that begins with “${filter}”.` : 'There are no topics yet. A topic delivers each message to several queues.'}</p>`}`;
    },
  };
}

// Attributes that every topic has, or that the page shows in another place.
const usual = ['TopicArn', 'Owner', 'Policy', 'EffectiveDeliveryPolicy', 'SubscriptionsConfirmed', 'SubscriptionsPending', 'SubscriptionsDeleted'];

export function topicPage(view, account, name) {
  return {
    title: name,
    resource: () => `topic?${new URLSearchParams({ account, name })}`,
    draw(topic) {
      if (!topic) return html`<h1>${name}</h1>`;
      const fifo = topic.attributes.FifoTopic === 'true';
      const settings = [['ARN', topic.arn], ...Object.entries(topic.attributes).filter(([key, value]) => value && !usual.includes(key))];
      return html`<div class="head"><h1>${name}</h1>${mayChange() ? html`<span class="buttons"><button class="main" @click=${() => publish(topic, fifo)}>Publish a message</button>
          <button @click=${() => subscribe(topic)}>Subscribe…</button><button @click=${() => deleteTopic(view, topic)}>Delete…</button></span>` : ''}</div>
        <p class="soft">${fifo ? 'FIFO topic. All its queues get the messages of a group in the same order.' : 'Standard topic.'}
          <a href=${traceLink('topics', account, name)}>Follow a message</a></p>
        ${problemList(topic)}${flowPicture(topic.flow, 'topic', name)}
        ${topic.subscriptions.length ? subscribers(topic) : html`<p>This topic has no subscribers yet.</p>`}
        <section><h2>Settings</h2><dl class="pairs">${each(settings, ([key]) => key, ([key, value]) => html`<div><dt>${key}</dt><dd><code>${value}</code></dd></div>`)}</dl></section>`;
    },
  };
}

function subscribers(topic) {
  return html`<ul class="cards">${each(topic.subscriptions, (s) => s.arn, (s) => html`<li>
    <div class="head"><h2>${s.protocol === 'sqs' ? html`<a href=${`/console/queues/${s.endpoint.split(':').slice(-2).join('/')}`}>${nameOf(s.endpoint)}</a>` : s.endpoint}</h2>
      ${mayChange() ? html`<button disabled=${s.pending} @click=${() => unsubscribe(topic, s, nameOf(s.endpoint))}>Unsubscribe…</button>` : ''}</div>
    ${s.protocol === 'sqs' ? '' : html`<p class="soft">Subscription ${nameOf(s.arn).slice(0, 8)}</p>`}
    ${counts(s)}
    <p class="wrong">${s.problem}</p>${s.deadLetter || s.pending ? '' : html`<p>${s.problem ? 'Messages that it rejects are kept for 14 days.' : ''} ${mayChange() ? html`<button @click=${() => addDeadLetters(topic, s, nameOf(s.endpoint))}>Add a dead-letter queue…</button>` : ''}</p>`}
    <p>${s.pending ? 'Pending confirmation. Once confirmed, it gets ' : 'Gets '}${s.filter ? html`messages whose ${s.ofBody ? 'body matches' : 'attributes match'} <code>${s.filter}</code>` : 'all messages'}${s.raw ? ', raw' : ''}.
      ${s.waiting ? html`<b>${many(s.waiting, 'message')}</b> waiting for delivery, the oldest for ${lasting(topic.now - s.oldest)}.` : ''}
      <span class="soft">${s.deadLetter && `Messages that it rejects go to ${nameOf(s.deadLetter)}.`}</span></p></li>`)}</ul>
    <p class="soft">The counts reset when the frontends restart. Failed messages went to the dead-letter queue, or were lost.</p>
    ${topic.more ? html`<p class="soft">Showing the first ${count(topic.subscriptions.length)}.</p>` : ''}`;
}

function counts({ pending, delivered, filtered, failed, noMatch }) {
  if (pending) return '';
  return html`<p class="counts"><span><b>${count(delivered)}</b> delivered</span>
    <span><b>${count(filtered)}</b> filtered out</span>
    <span class=${failed ? 'wrong' : ''}><b>${count(failed)}</b> failed</span></p>
    <p class="wrong">${noMatch ? 'The filter has not matched any message. Check its names, values and scope.' : ''}</p>`;
}

const nameOf = (endpoint) => (endpoint.startsWith('arn:') ? endpoint.split(':').pop() : endpoint);
