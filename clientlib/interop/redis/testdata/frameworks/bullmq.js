// BullMQ: bullmq.js jobs|failover|work|add FILE|count ADDRESS...
// frameworks_test.go describes the server in the environment.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const Redis = require("ioredis");

const [host, port] = process.env.REDIS_ADDRESS.split(":");
const layout = process.env.REDIS_LAYOUT;
const connect = () => layout === "slots" ? new Redis.Cluster([{ host, port }]) : new Redis({ host, port, maxRetriesPerRequest: null });
const options = () => ({ connection: connect(), prefix: layout === "single" ? "bull" : "{bull}" });

async function until(condition) {
  while (!(await condition())) await sleep(20);
}

// Results, a delay, a priority, a retry and a flow.
async function jobs() {
  const queue = new Queue("jobs", options());
  const events = new QueueEvents("jobs", { ...options(), lastEventId: "0" });
  new Worker("jobs", async (job) => {
    if (job.name === "flaky" && job.attemptsMade < 2) throw new Error("once more");
    if (job.name === "sum") return Object.values(await job.getChildrenValues()).reduce((a, b) => a + b);
    return job.data.n * job.data.n;
  }, { ...options(), concurrency: 4 });

  const numbers = [...Array(30).keys()];
  const added = await queue.addBulk(numbers.map((n) => ({ name: "square", data: { n } })));
  assert.deepEqual(await Promise.all(added.map((job) => job.waitUntilFinished(events))), numbers.map((n) => n * n));
  for (const [name, opts] of [["square", { delay: 200 }], ["square", { priority: 3 }], ["flaky", { attempts: 3, backoff: 50 }]]) {
    assert.equal(await (await queue.add(name, { n: 7 }, opts)).waitUntilFinished(events), 49);
  }
  const children = [3, 4].map((n) => ({ name: "square", queueName: "jobs", data: { n } }));
  const flow = await new FlowProducer(options()).add({ name: "sum", queueName: "jobs", children });
  assert.equal(await flow.job.waitUntilFinished(events), 25);
  assert.deepEqual(await queue.getJobCounts("completed", "failed", "active"), { completed: 36, failed: 0, active: 0 });
  await queue.obliterate({ force: true });
  assert.equal(await queue.getCompletedCount(), 0);
}

// The test kills the primary once the key "working" exists, and then sets "killed". Every job must
// be completed.
async function failover() {
  const queue = new Queue("failover", options());
  const signals = connect();
  const ran = new Set();
  const worker = new Worker("failover", async (job) => { ran.add(job.id); },
    { ...options(), concurrency: 4, lockDuration: 5000, stalledInterval: 1000, maxStalledCount: 100, runRetryDelay: 500 });
  worker.on("error", (error) => console.log("worker:", error.message));
  const failed = (error) => console.log("producer:", error.message);

  let added = 0;
  // The job's ID makes it safe to repeat an attempt whose outcome is unknown.
  const add = () => until(() => queue.add("job", {}, { jobId: "job" + added }).catch(failed)).then(() => added++);
  while (added < 50) await add();
  await signals.set("working", 1);
  while (!(await signals.get("killed").catch(failed))) await add();
  for (let i = 0; i < 50; i++) await add();
  await until(async () => await queue.getCompletedCount().catch(failed) === added);
  assert.equal(ran.size, added);
  console.log(added, "jobs completed");
}

// A worker for workers_test.go.
async function work() {
  const queue = new Queue("again", options());
  const worker = new Worker("again", async (job) => {
    fs.writeFileSync(job.data.mark, "");
    await sleep(20);
    await queue.add("again", job.data);
  }, { ...options(), concurrency: 2, autorun: false });
  worker.on("error", (error) => console.log("worker:", error.message));
  await worker.run();
}

async function add(mark) {
  await new Queue("again", options()).addBulk(Array(10).fill({ name: "again", data: { mark } }));
}

// One worker on each server. BullMQ counts them with CLIENT LIST, on whichever server it is.
async function count(...addresses) {
  const on = (address) => ({ connection: new Redis("redis://" + address, { maxRetriesPerRequest: null }) });
  const workers = addresses.map((address) => new Worker("counted", async () => {}, { ...on(address), drainDelay: 0.1 }));
  await Promise.all(workers.map((worker) => once(worker, "drained"))); // its connection has a name by then
  const queues = addresses.map((address) => new Queue("counted", on(address)));
  for (const queue of queues) assert.equal(await queue.getWorkersCount(), addresses.length);
  await workers[0].close();
  for (const queue of queues) await until(async () => await queue.getWorkersCount() === addresses.length - 1);
}

({ jobs, failover, work, add, count })[process.argv[2]](...process.argv.slice(3)).then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
