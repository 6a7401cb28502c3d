// The files that each member of a replicated PostgreSQL server gets from its record (ADR 33). Pure.
import { embed } from '#model/core/embed.ts';

/** Patroni's settings at the founding. A user changes them later with `patronictl edit-config`. */
export const patroniSettings = {
  // The least that Patroni 4 allows.
  ttl: 20,
  loop_wait: 2,
  retry_timeout: 8,
  primary_start_timeout: 30,
  // A switchover would otherwise wait for a hung backend forever, and refuse all clients meanwhile.
  primary_stop_timeout: 30,
  failsafe_mode: true,
  synchronous_mode: true,
  // The synchronous standby has every acknowledged write, however much other WAL it lacks.
  maximum_lag_on_failover: Number.MAX_SAFE_INTEGER,
  ignore_slots: [{ type: 'physical' }, { type: 'logical' }],
  postgresql: {
    use_pg_rewind: true,
    remove_data_directory_on_rewind_failure: true,
    // The slot of a lost member would fill the disk.
    use_slots: false,
    parameters: {
      wal_keep_size: '1GB',
      wal_sender_timeout: '10s',
      wal_receiver_timeout: '10s',
      hot_standby_feedback: 'on',
      synchronous_commit: 'on',
    },
  },
};

export const memberPorts = { patroni: 8008, etcd: 2379, etcdPeers: 2380 };

export const memberFiles = {
  script: '/usr/local/lib/photoncloud-member.py',
  check: '/usr/local/lib/photoncloud-member-check.sh',
  clone: '/usr/local/lib/photoncloud-member-clone.sh',
  settings: '/usr/local/lib/photoncloud-member.json',
  /** The script writes it. */
  patroni: '/tmp/patroni.json',
};

/** The note of `member-check.sh` on a primary that has lost its synchronous standbys. */
export const commitsWaitNote = 'commits wait for a standby';

const settings = { patroni: patroniSettings, ports: memberPorts, files: memberFiles };

/**
 * An upgrade of PhotonCloud leaves these files in a server's record as they are, because a change restarts its members.
 * An operator replaces them all at once, and nothing else. So they must need no new environment variable or command.
 */
export const memberScripts = [
  { path: memberFiles.script, content: embed(import.meta, './scripts/member.py') },
  { path: memberFiles.check, content: embed(import.meta, './scripts/member-check.sh') },
  { path: memberFiles.clone, content: embed(import.meta, './scripts/member-clone.sh') },
  { path: memberFiles.settings, content: JSON.stringify(settings) },
];
