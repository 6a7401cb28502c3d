import { startEtcd } from '#testing/etcd.ts';
import { waitFor } from '#testing/scratch.ts';
import { describeStore } from '#store/testing/conformance.ts';
import { openEtcd } from './client.ts';

describeStore('etcd', async () => {
  const etcd = await startEtcd();
  return { open: () => openEtcd({ endpoints: etcd.endpoints }), waitFor, close: () => etcd.stop() };
});
