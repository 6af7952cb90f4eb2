// The hypervisor of the simulator in a browser. The simulator (cmd/playground) and the programs of its hosts are WebAssembly. This file starts them, and copies
// bytes between their memories. sim/wasi/browser_wasip1.go is the other half.
//
// One program runs at a time. The simulator waits in "resume" while a host's program runs, and that waits in "poll_oneoff" when it has nothing to do. Calls of the
// program go to functions that the simulator exports. These run although it waits, as calls do.

const decoder = new TextDecoder(), encoder = new TextEncoder();
// The layout of "shared" in browser_wasip1.go, and its flags.
const KILLED = 0, FLAGS = 4, CODE = 8, DEADLINE = 16, BUFFER = 24;
const RUNS = 1, HAS_DEADLINE = 2;
// Codes of WASI.
const AGAIN = 6, BAD_DESCRIPTOR = 8, NO_SYSTEM_CALL = 52, CARD = 3;
const EXIT_TRAP = 134, EXIT_KILLED = 137;
const DISK_READS = new Set([4, 12]); // operations that only fill data: DiskRead and DiskList of node/virtual/abi

class Exit { constructor(code) { this.code = code; } }

// Memory gives views of a program's memory. They are new when it has grown.
class Memory {
  constructor(memory) { this.memory = memory; }

  get view() {
    if (this.buffer !== this.memory.buffer) {
      this.buffer = this.memory.buffer;
      this.data = new DataView(this.buffer);
      this.bytes = new Uint8Array(this.buffer);
    }
    return this.data;
  }

  slice(at, length) {
    const start = at >>> 0;
    return this.view && this.bytes.subarray(start, start + (length >>> 0));
  }

  // vector returns the pieces of memory that an I/O vector names.
  vector(at, entries) {
    const view = this.view;
    return Array.from({ length: entries }, (_, i) => this.slice(view.getUint32(at + 8 * i, true), view.getUint32(at + 8 * i + 4, true)));
  }
}

const terminated = (text) => encoder.encode(`${text}\0`);

// strings returns args_get and args_sizes_get, or the same for the environment.
const strings = (memory, list) => [
  (addresses, at) => {
    const { view, bytes } = memory();
    for (const text of list) {
      view.setUint32(addresses, at, true);
      bytes.set(text, at);
      addresses += 4;
      at += text.length;
    }
    return 0;
  },
  (count, size) => {
    const { view } = memory();
    view.setUint32(count, list.length, true);
    view.setUint32(size, list.reduce((sum, text) => sum + text.length, 0), true);
    return 0;
  },
];

// withTheRest adds the functions of WASI that a program imports and never needs.
function withTheRest(program, functions) {
  for (const { module, name } of WebAssembly.Module.imports(program)) {
    if (module === 'wasi_snapshot_preview1') functions[name] ??= () => (name.startsWith('fd_') ? BAD_DESCRIPTOR : NO_SYSTEM_CALL);
  }
  return functions;
}

// wait waits for some milliseconds of real time. With 0 it lets the page do its work once: setTimeout would take at least 4 ms.
const channel = new MessageChannel();
const wait = (ms) => new Promise((done) => {
  if (ms > 0) setTimeout(done, ms);
  else {
    channel.port1.onmessage = done;
    channel.port2.postMessage(0);
  }
});

// simulate runs the simulator with a scenario. product is the program of the hosts. pace is called every millisecond of the run with its time in nanoseconds, and may
// return a promise. print gets the lines that the simulator writes. started is called with a function that asks the simulator something while it runs.
/** @param {{ simulator: WebAssembly.Module, product: WebAssembly.Module } & Record<string, any>} options */
async function simulate({ simulator, product, scenario, pace, print, started }) {
  let world, calls, shared;
  const guests = new Map();
  const flag = (at, value) => world.view.setUint32(shared + at, value, true);
  const room = (length) => world.slice(shared + BUFFER, length); // the simulator's end of the buffer
  const put = (bytes, offset = 0) => world.slice(shared + BUFFER + offset, bytes.length).set(bytes);

  // ask calls the machine under a program, which may end the program.
  const ask = (name, ...values) => {
    const result = calls[name](...values);
    if (world.view.getUint32(shared + KILLED, true)) {
      flag(KILLED, 0);
      throw new Exit(EXIT_KILLED);
    }
    return result;
  };

  // start prepares a program. Its first resume begins it.
  const start = (id, args, environment) => {
    /** @type {{ memory?: Memory, go?: () => void, reject?: Function, yielded?: Function, dead?: boolean }} */
    const guest = {};
    const memory = () => { guest.memory.view; return guest.memory; };
    const [argsGet, argsSizes] = strings(memory, args), [environGet, environSizes] = strings(memory, environment);

    // poll does the same calls in the same order as sim/wasi/poll.go: each takes time in the run.
    const poll = (subscriptions, out, count, written) => {
      const { view } = memory();
      let now = 0n, deadline = null, clock = 0n, card = null;
      for (let i = 0, at = subscriptions >>> 0; i < count; i++, at += 48) {
        const user = view.getBigUint64(at, true);
        if (view.getUint8(at + 8) === 1) { card = user; continue; }
        let time = view.getBigUint64(at + 24, true);
        if (time > 1n << 62n) time = 1n << 62n;
        if (time !== 0n && now === 0n) now = ask('monotonic');
        let absolute = view.getUint16(at + 40, true) & 1;
        if (absolute && view.getUint32(at + 16, true) === 0) { time -= ask('wall'); absolute = 0; }
        if (!absolute && time !== 0n) time += now;
        if (deadline === null || time < deadline) [deadline, clock] = [time, user];
      }
      const happened = () => {
        let events = 0;
        const event = (user, kind) => {
          const at = (out >>> 0) + 32 * events++, { view: now, bytes } = memory();
          bytes.fill(0, at, at + 32);
          now.setBigUint64(at, user, true);
          now.setUint8(at + 10, kind);
        };
        if (card !== null && calls.events_wait()) event(card, 1);
        if (deadline !== null && deadline <= now) event(clock, 0);
        if (events) memory().view.setUint32(written >>> 0, events, true);
        return events > 0;
      };
      if (happened()) return 0;
      return new Promise((resolve, reject) => {
        const sleep = () => {
          guest.reject = reject;
          guest.go = () => {
            try { if (deadline !== null) now = ask('monotonic'); } catch (end) { reject(end); return; }
            if (happened()) resolve(0); else sleep();
          };
          flag(FLAGS, deadline === null ? RUNS : RUNS | HAS_DEADLINE);
          world.view.setBigInt64(shared + DEADLINE, deadline ?? 0n, true);
          guest.yielded();
        };
        sleep();
      });
    };

    const system = withTheRest(product, {
      args_get: argsGet, args_sizes_get: argsSizes, environ_get: environGet, environ_sizes_get: environSizes,
      clock_time_get: (id, _, out) => { const time = ask(id === 0 ? 'wall' : 'monotonic'); memory().view.setBigInt64(out >>> 0, time, true); return 0; },
      random_get: (at, length) => { ask('random', length); memory().slice(at, length).set(room(length)); return 0; },
      poll_oneoff: new WebAssembly.Suspending(poll),
      sched_yield: () => 0,
      proc_exit: (code) => { throw new Exit(code); },
      fd_close: () => 0,
      fd_fdstat_get: (descriptor, out) => {
        if (descriptor > CARD) return BAD_DESCRIPTOR;
        const { view, bytes } = memory();
        bytes.fill(0, out, out + 24);
        view.setUint8(out, descriptor === CARD ? 6 : 2);
        view.setUint8(out + 2, descriptor === CARD ? 4 : 0);
        view.setBigUint64(out + 8, 0xffffffffffffffffn, true);
        return 0;
      },
      fd_read: (descriptor, vector, _, out) => {
        let length = 0;
        if (descriptor === CARD) {
          const [piece] = memory().vector(vector, 1);
          length = ask('events', piece.length >> 4);
          if (!length) return AGAIN;
          piece.set(room(length));
        }
        memory().view.setUint32(out, length, true);
        return 0;
      },
      fd_write: (descriptor, vector, entries, out) => {
        let written = 0;
        for (const piece of memory().vector(vector, entries)) {
          put(piece);
          ask('output', descriptor, piece.length);
          written += piece.length;
        }
        memory().view.setUint32(out, written, true);
        return 0;
      },
    });

    const withBytes = (name) => (at, length) => { put(memory().slice(at, length)); return ask(name, length); };
    const filled = (result, at, length) => { if (result > 0n) memory().slice(at, length ?? Number(result)).set(room(length ?? Number(result))); return result; };
    const card = {
      net_listen: withBytes('net_listen'), net_dial: withBytes('net_dial'),
      net_listen_close: (id) => ask('net_listen_close', id), net_close_write: (id) => ask('net_close_write', id), net_close: (id) => ask('net_close', id),
      net_float: (operation, at, length) => { put(memory().slice(at, length)); return ask('net_float', operation, length); },
      net_address: (id, which, at, length) => filled(ask('net_address', id, which, length), at),
      net_send: (id, at, length) => { put(memory().slice(at, length)); return ask('net_send', id, length); },
      net_recv: (id, at, length) => filled(ask('net_recv', id, length), at),
      disk_call: (operation, handle, offset, name, nameLength, at, length) => {
        put(memory().slice(at, length)); // also for a read: the hash of the run has it
        put(memory().slice(name, nameLength), length);
        const result = ask('disk_call', operation, handle, offset, nameLength, length);
        return DISK_READS.has(operation) ? filled(result, at, length) : result;
      },
      disk_result: (operation, at, length) => {
        put(memory().slice(at, length));
        const result = ask('disk_result', operation, length);
        memory().slice(at, length).set(room(length));
        return result;
      },
    };

    const end = (reason) => {
      guests.delete(id);
      if (guest.dead) return;
      if (reason && !(reason instanceof Exit)) print(`The process of a host has trapped: ${reason.stack ?? reason}`);
      flag(FLAGS, 0);
      flag(CODE, reason instanceof Exit ? reason.code : reason ? EXIT_TRAP : 0);
      guest.yielded();
    };
    guest.go = async () => {
      try {
        const { exports } = await WebAssembly.instantiate(product, { wasi_snapshot_preview1: system, chasqui: card });
        guest.memory = new Memory(exports.memory);
        await WebAssembly.promising(exports._start)();
        end();
      } catch (reason) { end(reason); }
    };
    guests.set(id, guest);
  };

  const hypervisor = {
    start: (at, id, argsLength, environmentLength) => {
      shared = at;
      const list = (from, length) => decoder.decode(room(from + length).slice(from)).split('\0').slice(0, -1).map(terminated);
      start(id, list(0, argsLength), list(argsLength, environmentLength));
    },
    resume: new WebAssembly.Suspending((id) => new Promise((yielded) => {
      const guest = guests.get(id);
      guest.yielded = yielded;
      guest.go();
    })),
    kill: (id) => {
      const guest = guests.get(id);
      guests.delete(id);
      if (!guest) return;
      guest.dead = true;
      guest.reject?.(new Exit(EXIT_KILLED));
    },
  };

  const memory = () => { world.view; return world; };
  const [argsGet, argsSizes] = strings(memory, ['playground', scenario].map(terminated)), [environGet, environSizes] = strings(memory, []);
  let line = '';
  const { exports } = await WebAssembly.instantiate(simulator, {
    hypervisor,
    page: { pace: new WebAssembly.Suspending((at) => pace(Number(at))) },
    wasi_snapshot_preview1: withTheRest(simulator, {
      args_get: argsGet, args_sizes_get: argsSizes, environ_get: environGet, environ_sizes_get: environSizes,
      clock_time_get: (_, __, out) => { world.view.setBigInt64(out, BigInt(Math.round((performance.timeOrigin + performance.now()) * 1e6)), true); return 0; },
      random_get: (at, length) => { crypto.getRandomValues(world.slice(at, length)); return 0; },
      sched_yield: () => 0,
      proc_exit: (code) => { throw new Exit(code); },
      fd_fdstat_get: (descriptor, out) => {
        if (descriptor >= CARD) return BAD_DESCRIPTOR;
        world.slice(out, 24).fill(0);
        world.view.setUint8(out, 2);
        return 0;
      },
      fd_write: (_, vector, entries, out) => {
        let written = 0;
        for (const piece of world.vector(vector, entries)) { line += decoder.decode(piece, { stream: true }); written += piece.length; }
        const lines = line.split('\n');
        line = lines.pop();
        lines.forEach((text) => print(text));
        world.view.setUint32(out, written, true);
        return 0;
      },
      // This never waits: Go's garbage collector calls it even during a command, which cannot be suspended.
      // Go's scheduler reads the clock afterwards, so the simulator's timers do not fire early.
      poll_oneoff: (subscriptions, out, _, written) => {
        const user = world.view.getBigUint64(subscriptions, true);
        world.slice(out, 32).fill(0);
        world.view.setBigUint64(out, user, true);
        world.view.setUint32(written, 1, true);
        return 0;
      },
    }),
  });
  [calls, world] = [exports, new Memory(exports.memory)];
  started((text) => {
    if (!shared) return null; // no host has started yet
    const question = encoder.encode(text);
    put(question);
    return JSON.parse(decoder.decode(room(calls.command(question.length)).slice()));
  });
  try { await WebAssembly.promising(exports._start)(); } catch (reason) {
    if (!(reason instanceof Exit)) throw reason;
    return reason.code;
  }
  return 0;
}
