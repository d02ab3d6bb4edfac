// Bull's addBulk sends the whole source of a script for each job, all in one transaction.
const assert = require("node:assert/strict");
const Queue = require("bull");

async function main() {
  const queue = new Queue("bulk", "redis://" + process.env.REDIS_ADDRESS);
  const numbers = [...Array(250).keys()];
  await queue.addBulk(numbers.map((n) => ({ data: { n } })));
  assert.equal(await queue.getWaitingCount(), numbers.length);

  const results = [];
  await new Promise((resolve, reject) => {
    queue.on("completed", (job, result) => results.push(result) === numbers.length && resolve());
    queue.on("failed", (job, error) => reject(error)).on("error", reject);
    queue.process(8, async (job) => job.data.n * 2);
  });
  assert.deepEqual(results.sort((a, b) => a - b), numbers.map((n) => n * 2));
}

main().then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
