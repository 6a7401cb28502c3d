// The kinds of actions of the controller. The writes of an action are one transaction.
import type { AuditRecord } from '#model/core/generated.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import type { Action } from '#plan/core/plan.ts';

/** Every kind of action, with a description for the operator. A plan has its actions in this order. */
export const clusterActionKinds = {
  target_write: 'write or delete what sidecars read of a service',
  spec_write: 'write the run spec that assignments name',
  report_copy: 'copy what an agent reports into the record of its node, instance or order',
  node_move: 'give a node the new address that its agent reports',
  report_delete: 'delete a report about something that no longer exists',
  cluster_uid: 'give the cluster its uid',
  ca_step: 'continue the rotation of the CA',
  node_update: 'update a node: state, intent, conditions',
  range_write: 'give a node the range for its containers, or release it',
  peer_write: 'add a node to the WireGuard mesh for containers, or remove it, and disconnect its devices',
  peer_delete: 'remove a deleted node from the WireGuard mesh',
  instances_lost: 'mark an instance of a lost node as unhealthy',
  grant_pin: 'record the image of a grant',
  revision_record: 'record the run spec of a revision',
  build_advance: 'order the build of an image, record its result, or end it',
  pull_advance: 'order the pull of an image before an instance stops, or end it',
  deployment_advance: 'end the preparation of a deployment, or record its progress',
  move_start: 'start a move of data',
  move_advance: 'advance a move of data',
  rebalance_advance: 'begin or end steps of the rebalance',
  reboot_advance: 'continue the rolling reboot',
  database_advance: 'continue the upgrade or the rotation of a database server',
  takeover_advance: 'continue a takeover from Docker Compose, or the way back',
  clone_advance: 'record that a clone has its data, or why it cannot get it',
  job_schedule: 'start a scheduled run',
  job_advance: 'advance a run of a job: start its tasks, record their ends',
  member_rebuild: 'let a slot abandon its copy of a replicated volume',
  instance_create: 'start an instance',
  instance_adopt: 'adopt an instance that was written by hand',
  instance_restore: 'restore an instance record that was deleted by hand',
  instance_drain: 'drain and stop an instance',
  instance_delete: 'delete an instance that has ended',
  instance_grant: 'record what the registration of an instance grants, or stop or resume calls to it',
  instance_ports: 'record the local ports of an instance',
  assignment_write: 'write the assignment of an instance',
  assignment_delete: 'delete an assignment without an instance',
  spec_delete: 'delete a run spec that no assignment names',
  ingress_write: 'publish the routes of an ingress node',
  ingress_delete: 'delete the routes of a node that serves none',
  order_close: 'end an order of a move',
  move_forget: 'delete the record of a move',
  job_forget: 'delete a run of a job and its output',
  revision_delete: 'delete an old revision',
  volume_delete: 'delete the volume record of a deleted node',
  backup_start: 'start a backup or a verification',
  backup_advance: 'advance or end a backup or a verification',
  backup_schedule: 'record when the next backup is due',
  backup_request: 'request a backup, or record its result',
  archive_advance: 'start or end work on the archive of a database server',
  certificate_revoke: 'revoke certificates that are no longer used',
  certificate_delete: 'delete the record of a certificate that is no longer used',
  address_write: 'give a service its virtual address, or release it',
  status_write: 'report the status of a service',
  status_delete: 'delete the status of a deleted service',
} as const satisfies Record<string, string>;

export type ClusterActionKind = keyof typeof clusterActionKinds;

/** One record to write; without `record`, it is deleted. */
export interface RecordWrite {
  key: string;
  record?: AnyRecord;
  /** mod_revision that the decision was made on; 0 if the key was absent. */
  expect: number;
}

/** `key`: the record that the action is about. The records of `writes` change together. */
export interface ClusterAction extends Action<ClusterActionKind> {
  writes: RecordWrite[];
  /** Keys that are only compared, as the decision depends on them. 0: absent. */
  guards: { key: string; modRevision: number }[];
  /** Run specs that must be written first, and exist when `writes` are. Other actions may have the same ones. */
  specs?: RecordWrite[];
  /** Entries for the audit log, written in the same transaction. */
  acts?: readonly Act[];
}

/** Returns the run specs that must be written before these actions, each once. */
export function runSpecWritesOf(actions: readonly ClusterAction[]): RecordWrite[] {
  return [...new Map(actions.flatMap(({ specs = [] }) => specs).map((write) => [write.key, write])).values()];
}

/** One audited action, successful or refused. */
export interface Act extends Pick<AuditRecord, 'actor' | 'action' | 'subject' | 'result' | 'reason' | 'count'> {
  /** Of a record, by its author. */
  changed?: AuditedChanges;
}

export type AuditedChanges = Pick<AuditRecord, 'changes' | 'more_changes'>;
