// BullMQ: bullmq.js jobs|upkeep|failover|work ...|add ...|count ADDRESS...
// frameworks_test.go describes the server in the environment.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { isDeepStrictEqual } = require("node:util");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const Redis = require("ioredis");

const [host, port] = process.env.REDIS_ADDRESS.split(":");
const layout = process.env.REDIS_LAYOUT;
const connect = () => layout === "slots" ? new Redis.Cluster([{ host, port }]) : new Redis({ host, port, maxRetriesPerRequest: null });
const options = () => ({ connection: connect(), prefix: ["single", "spread"].includes(layout) ? "bull" : "{bull}" });

async function until(condition) {
  while (!(await condition())) await sleep(20);
}

// Results, a delay, a priority, a retry and a flow across two queues.
async function jobs() {
  const queue = new Queue("jobs", options());
  const events = new QueueEvents("jobs", { ...options(), lastEventId: "0" });
  const run = async (job) => {
    if (job.name === "flaky" && job.attemptsMade < 2) throw new Error("once more");
    if (job.name === "sum") return Object.values(await job.getChildrenValues()).reduce((a, b) => a + b);
    return job.data.n * job.data.n;
  };
  for (const name of ["jobs", "children"]) new Worker(name, run, { ...options(), concurrency: 4 });

  const numbers = [...Array(30).keys()];
  const added = await queue.addBulk(numbers.map((n) => ({ name: "square", data: { n } })));
  assert.deepEqual(await Promise.all(added.map((job) => job.waitUntilFinished(events))), numbers.map((n) => n * n));
  for (const [name, opts] of [["square", { delay: 200 }], ["square", { priority: 3 }], ["flaky", { attempts: 3, backoff: 50 }]]) {
    assert.equal(await (await queue.add(name, { n: 7 }, opts)).waitUntilFinished(events), 49);
  }
  const children = [3, 4].map((n) => ({ name: "square", queueName: "children", data: { n } }));
  const flow = await new FlowProducer(options()).add({ name: "sum", queueName: "jobs", children });
  assert.equal(await flow.job.waitUntilFinished(events), 25);
  assert.deepEqual(await queue.getJobCounts("completed", "failed", "active"), { completed: 34, failed: 0, active: 0 });
  await queue.obliterate({ force: true });
  assert.equal(await queue.getCompletedCount(), 0);
}

// The rare paths: a stalled job, failed jobs, pausing, and the removal of jobs in bulk.
async function upkeep() {
  const queue = new Queue("upkeep", options());
  const counts = async (want) => isDeepStrictEqual(await queue.getJobCounts(...Object.keys(want)), want);
  const stalled = await queue.add("stalled", {});
  await new Worker("upkeep", null, { ...options(), lockDuration: 100 }).getNextJob("a worker that dies");
  let broken = true;
  new Worker("upkeep", async (job) => assert(!broken || job.id === stalled.id), { ...options(), concurrency: 8, stalledInterval: 200 });
  await until(() => stalled.isCompleted());

  await queue.addBulk(Array(20).fill({ name: "broken", data: {} }));
  await until(() => counts({ failed: 20 }));
  broken = false;
  await queue.retryJobs();
  await queue.add("tomorrow", {}, { delay: 86_400_000 });
  await queue.promoteJobs();
  await queue.upsertJobScheduler("often", { every: 100, limit: 2 });
  await until(() => counts({ completed: 24, failed: 0 }));
  await sleep(2); // clean takes only older jobs
  assert.equal((await queue.clean(0, 0, "completed")).length, 24);

  await queue.pause();
  const addOnce = async () => (await queue.add("once", {}, { deduplication: { id: "once" } })).id;
  assert.equal(await addOnce(), await addOnce());
  await queue.drain();
  assert.equal(await queue.count(), 0);
  await queue.addBulk(Array(1200).fill({ name: "unwanted", data: {} }));
  await queue.obliterate();
  assert.deepEqual(await connect().keys("*:upkeep:[0-9]*"), []);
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

// jobSystem in workers_test.go describes work and add. A BullMQ worker serves one queue.
async function work(concurrency) {
  await Promise.all(["high", "low"].map((name) => {
    const queue = new Queue(name, options());
    const worker = new Worker(name, async ({ data }) => {
      fs.appendFileSync(data.mark, ".");
      if (data.pause > 0) await sleep(data.pause);
      if (data.left > 1) await queue.add("again", { ...data, left: data.left - 1 });
    }, { ...options(), concurrency: concurrency / 2, autorun: false });
    return worker.on("error", (error) => console.log("worker:", error.message)).run();
  }));
}

async function add(mark, left, pause) {
  const job = { name: "again", data: { mark, left: Number(left), pause: Number(pause) } };
  await Promise.all(["high", "low"].map((name) => new Queue(name, options()).addBulk(Array(8).fill(job))));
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

({ jobs, upkeep, failover, work, add, count })[process.argv[2]](...process.argv.slice(3)).then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
