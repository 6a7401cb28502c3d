// All attacks of lost-node.integration.test.ts, on a cluster with etcd.
import './lost-node.integration.test.ts';
