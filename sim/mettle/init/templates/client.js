// A client for Mettle. It reads one request per line, and prints one answer with the same id.
//
// Replace `connect` and `perform` with calls of your own library, with its retries turned off.
// Log only to standard error. The requests, each with its argument and its result:
//
//   REQUESTS

const { once } = require("node:events");
const net = require("node:net");
const readline = require("node:readline");

// Mettle gives up on a request after 2 s.
const TIMEOUT_MILLISECONDS = 1500;

async function connect(node) {
  const socket = net.connect(7000, node).setEncoding("utf8");
  // An error also ends the call that waits.
  socket.on("error", () => {});
  await once(socket, "connect", { signal: AbortSignal.timeout(TIMEOUT_MILLISECONDS) });
  return { socket, chunks: socket[Symbol.asyncIterator]() };
}

async function perform({ socket, chunks }, verb, argument) {
  const timer = setTimeout(() => socket.destroy(new Error("timed out")), TIMEOUT_MILLISECONDS);
  try {
    socket.write(`${verb} ${JSON.stringify(argument)}\n`);
    let reply = "";
    while (!reply.endsWith("\n")) {
      const { value, done } = await chunks.next();
      if (done) throw new Error("the server has closed the connection");
      reply += value;
    }
    return JSON.parse(reply);
  } finally {
    clearTimeout(timer);
  }
}

async function main() {
  let server = null;
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const { id, ...request } = JSON.parse(line);
    const [[verb, argument]] = Object.entries(request);
    let answer = { ok: null };
    try {
      if (verb === "connect") {
        server?.socket.destroy();
        server = await connect(argument[0]);
      } else {
        // "fail" means that the operation certainly had no effect.
        answer = server ? { ok: await perform(server, verb, argument) } : { fail: "not connected" };
      }
    } catch (error) {
      server?.socket.destroy();
      server = null;
      answer = { unknown: String(error) };
    }
    console.log(JSON.stringify({ id, ...answer }));
  }
}

main();
