import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  processesOfSession,
  groupFiles,
  limitOfGroup,
  memoryOfMachine,
  networkUsageOf,
  usageOfFamily,
  usageOfGroup,
  usageOfMachine,
  usageOfStats,
} from './files.ts';

const id = '3f0c'.repeat(16);

test('the cgroup of a container is found in version 1 and 2, also from a group below it', () => {
  assert.deepEqual(
    groupFiles(`0::/system.slice/docker-${id}.scope/init.scope\n`, id),
    ['cpu.stat', 'memory.current', 'memory.stat', 'io.stat'].map((file) => `system.slice/docker-${id}.scope/${file}`),
  );
  const version1 = `11:memory:/docker/${id}\n10:pids:/docker/${id}\n4:cpu,cpuacct:/docker/${id}\n3:blkio:/docker/${id}\n1:name=systemd:/docker/${id}\n`;
  assert.deepEqual(groupFiles(version1, id), [
    `memory/docker/${id}/memory.usage_in_bytes`,
    `memory/docker/${id}/memory.stat`,
    `cpu,cpuacct/docker/${id}/cpuacct.usage`,
    `blkio/docker/${id}/blkio.throttle.io_service_bytes_recursive`,
  ]);
});

test('a process of this machine with the pid of a container elsewhere is not mistaken for it', () => {
  assert.deepEqual(groupFiles(`0::/system.slice/docker-${'a1b2'.repeat(16)}.scope\n`, id), []);
  assert.deepEqual(groupFiles('0::/\n', id), []);
  assert.deepEqual(groupFiles(undefined, id), []);
});

test('memory of a version 2 group is without the cache that can be dropped', () => {
  const usage = usageOfGroup([
    ['cpu.stat', 'usage_usec 1500000\nuser_usec 1000000\nsystem_usec 500000\n'],
    ['memory.current', '100000\n'],
    [
      'memory.stat',
      'anon 40000\nfile 50000\nshmem 10000\ninactive_file 15000\nactive_file 25000\nslab_reclaimable 1000\n',
    ],
    [
      'io.stat',
      '8:0 rbytes=100 wbytes=20 rios=3 wios=4 dbytes=0 dios=0\n259:1 rbytes=5 wbytes=7 rios=1 wios=1 dbytes=0 dios=0\n',
    ],
  ]);
  assert.deepEqual(usage, { cpuS: 1.5, memoryBytes: 59_000, readBytes: 105, writtenBytes: 27 });
});

test('a version 1 group counts the groups below it', () => {
  const usage = usageOfGroup([
    ['cpuacct.usage', '2500000000\n'],
    ['memory.usage_in_bytes', '100000\n'],
    ['memory.stat', 'inactive_file 1\nactive_file 2\ntotal_inactive_file 30000\ntotal_active_file 20000\n'],
    [
      'blkio.throttle.io_service_bytes_recursive',
      '8:0 Read 4096\n8:0 Write 512\n8:0 Sync 4608\n8:0 Total 4608\nTotal 4608\n',
    ],
  ]);
  assert.deepEqual(usage, { cpuS: 2.5, memoryBytes: 50_000, readBytes: 4096, writtenBytes: 512 });
});

test('on a hybrid system, the files of version 1 count', () => {
  const stat = 'total_inactive_file 30\ntotal_active_file 20\n';
  const found = [
    ['memory/docker/x/memory.usage_in_bytes', '100\n'],
    ['memory/docker/x/memory.stat', stat],
    ['docker/x/memory.stat', undefined],
  ] as const;
  assert.deepEqual(usageOfGroup(found), { memoryBytes: 50 });
});

test('what a missing file would have stated is absent, and a group without disk traffic has zero', () => {
  assert.deepEqual(usageOfGroup([]), {});
  assert.deepEqual(
    usageOfGroup([
      ['memory.current', '100\n'],
      ['io.stat', ''],
    ]),
    { readBytes: 0, writtenBytes: 0 },
  );
});

test("Docker's answer gives the same values as the files", () => {
  const usage = usageOfStats({
    cpu_stats: { cpu_usage: { total_usage: 1_500_000_000 } },
    memory_stats: { usage: 100_000, stats: { inactive_file: 15_000, active_file: 25_000 } },
    blkio_stats: {
      io_service_bytes_recursive: [
        { op: 'read', value: 100 },
        { op: 'Write', value: 20 },
      ],
    },
    networks: { eth0: { rx_bytes: 7, tx_bytes: 8 }, eth1: { rx_bytes: 1, tx_bytes: 1 } },
  });
  assert.deepEqual(usage, {
    cpuS: 1.5,
    memoryBytes: 60_000,
    readBytes: 100,
    writtenBytes: 20,
    receivedBytes: 8,
    sentBytes: 9,
  });
  assert.deepEqual(usageOfStats({ blkio_stats: { io_service_bytes_recursive: null }, memory_stats: {} }), {});
});

const net = `Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo: 917543062394 211227140    0    0    0     0          0         0 917543062394 211227140    0    0    0     0       0          0
  eth0: 4642954227  244345    0    0    0     0          0         0 24098275  185914    0    0    0     0       0          0
veth1f24882:     500       5    0    0    0     0          0         0      600       6    0    0    0     0       0          0
`;

test('traffic on loopback does not count', () => {
  assert.deepEqual(networkUsageOf(net), { receivedBytes: 4_642_954_727, sentBytes: 24_098_875 });
  assert.deepEqual(networkUsageOf(undefined), {});
});

test('a process tree has the children of all its processes, and orphans of its session', () => {
  const process = (pid: number, parent: number, session: number) => ({ pid, parent, session });
  const all = [
    process(1, 0, 1),
    process(10, 1, 10),
    process(11, 10, 10),
    process(12, 11, 12),
    process(13, 1, 10),
    process(20, 1, 20),
  ];
  assert.deepEqual(
    processesOfSession(all, 10)
      .map(({ pid }) => pid)
      .sort((a, b) => a - b),
    [10, 11, 12, 13],
  );
});

test('memory that processes share counts once, and an unreadable counter makes the sum unknown', () => {
  const status = 'Name:\tapp\nVmRSS:\t  300 kB\nRssAnon:\t     100 kB\nRssFile:\t  150 kB\nRssShmem:\t  50 kB\n';
  const io = 'rchar: 9999\nwchar: 9999\nread_bytes: 4096\nwrite_bytes: 512\ncancelled_write_bytes: 0\n';
  const ended = { cpuS: 1, status: 'Name:\tapp\nState:\tZ (zombie)\n', io };
  assert.deepEqual(usageOfFamily([{ cpuS: 2, status, io }, { cpuS: 3, status, io }, ended]), {
    cpuS: 6,
    memoryBytes: 250 * 1024,
    readBytes: 12_288,
    writtenBytes: 1536,
  });
  assert.deepEqual(Object.keys(usageOfFamily([{ cpuS: 2, status, io: undefined }])), ['cpuS', 'memoryBytes']);
});

test('a machine counts the traffic of its hardware once', () => {
  const files = {
    stat: 'cpu  1000 100 500 99999 50 10 40 7 0 0\ncpu0 1 1 1 1 1 1 1 1 0 0\n',
    meminfo: 'MemTotal:       1000 kB\nMemFree:          10 kB\nMemAvailable:    400 kB\n',
    net,
    diskstats:
      ' 254       0 vda 10 0 200 5 20 0 100 5 0 0 0\n 254       1 vda1 10 0 200 5 20 0 100 5 0 0 0\n 253 0 dm-0 9 0 190 5 20 0 90 5 0 0 0\n',
    disks: ['vda', 'dm-0'],
    virtual: ['dm-0', 'lo', 'veth1f24882'],
  };
  const usage = { cpuS: 16.5, memoryBytes: 600 * 1024, readBytes: 102_400, writtenBytes: 51_200 };
  assert.deepEqual(usageOfMachine(files), { ...usage, receivedBytes: 4_642_954_227, sentBytes: 24_098_275 });
  assert.deepEqual(
    usageOfMachine({ ...files, virtual: [...files.virtual, 'eth0'] }).receivedBytes,
    4_642_954_227,
    'the interface of a system container',
  );
  assert.deepEqual(
    usageOfMachine({ stat: undefined, meminfo: '', net: '', diskstats: '', disks: [], virtual: [] }),
    {},
  );
});

test("a machine's memory includes its swap, and ends at the limit of its topmost cgroup", () => {
  const meminfo = 'MemTotal: 8 kB\nMemAvailable: 6 kB\nSwapTotal: 2 kB\nSwapFree: 1 kB\n';
  const memoryWith = (group?: { limitBytes: number; usedBytes: number }) =>
    memoryOfMachine({ meminfo, vmstat: 'pgfault 9\noom_kill 3\n', group });
  assert.deepEqual(memoryWith(), { totalBytes: 10_240, availableBytes: 7168, kills: 3 });
  assert.deepEqual(memoryWith({ limitBytes: 100, usedBytes: 90 }), {
    totalBytes: 2148,
    availableBytes: 1034,
    kills: 3,
  });
  assert.deepEqual(['max\n', '9223372036854771712\n', '4096\n'].map(limitOfGroup), [undefined, undefined, 4096]);
});
