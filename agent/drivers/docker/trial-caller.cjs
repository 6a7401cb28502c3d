// Runs in a container of the trial, under `node -e`, and tries four calls. Its argument is JSON.
// Its exit code has a bit for each result, above `resultBase`: an engine may keep no output.
const { Resolver } = require('node:dns').promises;
const { connect } = require('node:net');
const { setTimeout: sleep } = require('node:timers/promises');

const { app, outside, hasSidecar, trialHost, connectMs, resultBase } = JSON.parse(process.argv[1]);
const retryMs = 15_000;

function call(target) {
  return new Promise((resolve, reject) => {
    connect({ ...target, timeout: connectMs }, resolve)
      .on('timeout', reject)
      .on('error', reject);
  });
}

function works(attempt) {
  return attempt.then(
    () => true,
    () => false,
  );
}

async function worksSoon(attempt) {
  const until = performance.now() + retryMs;
  while (performance.now() < until) {
    if (await works(attempt())) return true;
    await sleep(200);
  }
  return false;
}

const resolveSidecar = () => new Resolver({ timeout: connectMs, tries: 1 }).resolve4(trialHost);

void Promise.all([
  works(call(app)),
  hasSidecar && worksSoon(resolveSidecar),
  hasSidecar && worksSoon(async () => call({ host: (await resolveSidecar())[0], port: 80 })),
  outside.length > 0 && worksSoon(() => Promise.any(outside.map(call))),
]).then((results) => process.exit(results.reduce((code, result, at) => code + (result ? 2 ** at : 0), resultBase)));
