// Runs the store's conformance tests, which etcd passes too, against Chainfire, through the client that the programs
// use.
import { waitFor } from '#testing/scratch.ts';
import { describeStore } from '#store/testing/conformance.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { startChainfire } from './testing/subjects.ts';

describeStore('chainfire', async () => {
  const chainfire = await startChainfire();
  return { open: () => openEtcd({ endpoints: [chainfire.url] }), waitFor, close: () => chainfire.stop() };
});
