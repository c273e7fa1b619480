// For each line of input, waits in every way, and prints: wall clock, monotonic clock, shortest wait.
const WAIT_MS = 50;
const waits = [
  () => new Promise((resolve) => setTimeout(resolve, WAIT_MS)),
  () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, WAIT_MS),
];

require("node:readline").createInterface({ input: process.stdin }).on("line", async () => {
  const wall = BigInt(Date.now()) * 1000000n;
  let shortest = Infinity;
  for (const wait of waits) {
    const began = process.hrtime.bigint();
    await wait();
    shortest = Math.min(shortest, Number(process.hrtime.bigint() - began));
  }
  console.log(`${wall} ${process.hrtime.bigint()} ${shortest}`);
});
