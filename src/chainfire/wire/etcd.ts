// Generated from etcd's .proto files by `make generate` (schemas/generators/etcd-messages.ts). Do not edit.
import { message } from './protobuf.ts';

export const sortOrders = { none: 0, ascend: 1, descend: 2 } as const;
export const sortTargets = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;
export const compareResults = { equal: 0, greater: 1, less: 2, not_equal: 3 } as const;
export const compareTargets = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const;
export const filterTypes = { noput: 0, nodelete: 1 } as const;
export const alarmTypes = { none: 0, nospace: 1, corrupt: 2 } as const;
export const alarmActions = { get: 0, activate: 1, deactivate: 2 } as const;
export const downgradeActions = { validate: 0, enable: 1, cancel: 2 } as const;
export const eventTypes = { put: 0, delete: 1 } as const;
export const permissionTypes = { read: 0, write: 1, readwrite: 2 } as const;
export const servingStatuses = { unknown: 0, serving: 1, not_serving: 2, service_unknown: 3 } as const;
export interface ResponseHeader { cluster_id: bigint; member_id: bigint; revision: number; raft_term: number }
export const ResponseHeader = message<ResponseHeader>('ResponseHeader', { cluster_id: { id: 1, type: 'uint64', isId: true }, member_id: { id: 2, type: 'uint64', isId: true }, revision: { id: 3, type: 'int64' }, raft_term: { id: 4, type: 'uint64' } });
export interface RangeRequest { key: Buffer; range_end: Buffer; limit: number; revision: number; sort_order: number; sort_target: number; serializable: boolean; keys_only: boolean; count_only: boolean; min_mod_revision: number; max_mod_revision: number; min_create_revision: number; max_create_revision: number }
export const RangeRequest = message<RangeRequest>('RangeRequest', { key: { id: 1, type: 'bytes' }, range_end: { id: 2, type: 'bytes' }, limit: { id: 3, type: 'int64' }, revision: { id: 4, type: 'int64' }, sort_order: { id: 5, type: 'int32' }, sort_target: { id: 6, type: 'int32' }, serializable: { id: 7, type: 'bool' }, keys_only: { id: 8, type: 'bool' }, count_only: { id: 9, type: 'bool' }, min_mod_revision: { id: 10, type: 'int64' }, max_mod_revision: { id: 11, type: 'int64' }, min_create_revision: { id: 12, type: 'int64' }, max_create_revision: { id: 13, type: 'int64' } });
export interface RangeResponse { header: ResponseHeader | undefined; kvs: Buffer[]; more: boolean; count: number }
export const RangeResponse = message<RangeResponse>('RangeResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, kvs: { id: 2, type: 'bytes', rule: 'repeated' }, more: { id: 3, type: 'bool' }, count: { id: 4, type: 'int64' } });
export interface PutRequest { key: Buffer; value: Buffer; lease: bigint; prev_kv: boolean; ignore_value: boolean; ignore_lease: boolean }
export const PutRequest = message<PutRequest>('PutRequest', { key: { id: 1, type: 'bytes' }, value: { id: 2, type: 'bytes' }, lease: { id: 3, type: 'int64', isId: true }, prev_kv: { id: 4, type: 'bool' }, ignore_value: { id: 5, type: 'bool' }, ignore_lease: { id: 6, type: 'bool' } });
export interface PutResponse { header: ResponseHeader | undefined; prev_kv: Buffer }
export const PutResponse = message<PutResponse>('PutResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, prev_kv: { id: 2, type: 'bytes' } });
export interface DeleteRangeRequest { key: Buffer; range_end: Buffer; prev_kv: boolean }
export const DeleteRangeRequest = message<DeleteRangeRequest>('DeleteRangeRequest', { key: { id: 1, type: 'bytes' }, range_end: { id: 2, type: 'bytes' }, prev_kv: { id: 3, type: 'bool' } });
export interface DeleteRangeResponse { header: ResponseHeader | undefined; deleted: number; prev_kvs: Buffer[] }
export const DeleteRangeResponse = message<DeleteRangeResponse>('DeleteRangeResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, deleted: { id: 2, type: 'int64' }, prev_kvs: { id: 3, type: 'bytes', rule: 'repeated' } });
export interface RequestOp { request_range: RangeRequest | undefined; request_put: PutRequest | undefined; request_delete_range: DeleteRangeRequest | undefined; request_txn: TxnRequest | undefined }
export const RequestOp = message<RequestOp>('RequestOp', { request_range: { id: 1, type: 'RangeRequest', isOptional: true }, request_put: { id: 2, type: 'PutRequest', isOptional: true }, request_delete_range: { id: 3, type: 'DeleteRangeRequest', isOptional: true }, request_txn: { id: 4, type: 'TxnRequest', isOptional: true } });
export interface ResponseOp { response_range: RangeResponse | undefined; response_put: PutResponse | undefined; response_delete_range: DeleteRangeResponse | undefined; response_txn: TxnResponse | undefined }
export const ResponseOp = message<ResponseOp>('ResponseOp', { response_range: { id: 1, type: 'RangeResponse', isOptional: true }, response_put: { id: 2, type: 'PutResponse', isOptional: true }, response_delete_range: { id: 3, type: 'DeleteRangeResponse', isOptional: true }, response_txn: { id: 4, type: 'TxnResponse', isOptional: true } });
export interface Compare { result: number; target: number; key: Buffer; version: number | undefined; create_revision: number | undefined; mod_revision: number | undefined; value: Buffer | undefined; lease: bigint | undefined; range_end: Buffer }
export const Compare = message<Compare>('Compare', { result: { id: 1, type: 'int32' }, target: { id: 2, type: 'int32' }, key: { id: 3, type: 'bytes' }, version: { id: 4, type: 'int64', isOptional: true }, create_revision: { id: 5, type: 'int64', isOptional: true }, mod_revision: { id: 6, type: 'int64', isOptional: true }, value: { id: 7, type: 'bytes', isOptional: true }, lease: { id: 8, type: 'int64', isOptional: true, isId: true }, range_end: { id: 64, type: 'bytes' } });
export interface TxnRequest { compare: Compare[]; success: RequestOp[]; failure: RequestOp[] }
export const TxnRequest = message<TxnRequest>('TxnRequest', { compare: { id: 1, type: 'Compare', rule: 'repeated' }, success: { id: 2, type: 'RequestOp', rule: 'repeated' }, failure: { id: 3, type: 'RequestOp', rule: 'repeated' } });
export interface TxnResponse { header: ResponseHeader | undefined; succeeded: boolean; responses: ResponseOp[] }
export const TxnResponse = message<TxnResponse>('TxnResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, succeeded: { id: 2, type: 'bool' }, responses: { id: 3, type: 'ResponseOp', rule: 'repeated' } });
export interface CompactionRequest { revision: number; physical: boolean }
export const CompactionRequest = message<CompactionRequest>('CompactionRequest', { revision: { id: 1, type: 'int64' }, physical: { id: 2, type: 'bool' } });
export interface Done { header: ResponseHeader | undefined }
export const Done = message<Done>('Done', { header: { id: 1, type: 'ResponseHeader', isOptional: true } });
export interface Nothing {  }
export const Nothing = message<Nothing>('Nothing', {  });
export interface HashKVRequest { revision: number }
export const HashKVRequest = message<HashKVRequest>('HashKVRequest', { revision: { id: 1, type: 'int64' } });
export interface HashKVResponse { header: ResponseHeader | undefined; hash: number; compact_revision: number }
export const HashKVResponse = message<HashKVResponse>('HashKVResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, hash: { id: 2, type: 'uint32' }, compact_revision: { id: 3, type: 'int64' } });
export interface HashResponse { header: ResponseHeader | undefined; hash: number }
export const HashResponse = message<HashResponse>('HashResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, hash: { id: 2, type: 'uint32' } });
export interface SnapshotResponse { header: ResponseHeader | undefined; remaining_bytes: number; blob: Buffer }
export const SnapshotResponse = message<SnapshotResponse>('SnapshotResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, remaining_bytes: { id: 2, type: 'uint64' }, blob: { id: 3, type: 'bytes' } });
export interface WatchRequest { create_request: WatchCreateRequest | undefined; cancel_request: WatchCancelRequest | undefined; progress_request: Nothing | undefined }
export const WatchRequest = message<WatchRequest>('WatchRequest', { create_request: { id: 1, type: 'WatchCreateRequest', isOptional: true }, cancel_request: { id: 2, type: 'WatchCancelRequest', isOptional: true }, progress_request: { id: 3, type: 'Nothing', isOptional: true } });
export interface WatchCreateRequest { key: Buffer; range_end: Buffer; start_revision: number; progress_notify: boolean; filters: number[]; prev_kv: boolean; watch_id: number; fragment: boolean }
export const WatchCreateRequest = message<WatchCreateRequest>('WatchCreateRequest', { key: { id: 1, type: 'bytes' }, range_end: { id: 2, type: 'bytes' }, start_revision: { id: 3, type: 'int64' }, progress_notify: { id: 4, type: 'bool' }, filters: { id: 5, type: 'int32', rule: 'repeated' }, prev_kv: { id: 6, type: 'bool' }, watch_id: { id: 7, type: 'int64' }, fragment: { id: 8, type: 'bool' } });
export interface WatchCancelRequest { watch_id: number }
export const WatchCancelRequest = message<WatchCancelRequest>('WatchCancelRequest', { watch_id: { id: 1, type: 'int64' } });
export interface WatchResponse { header: ResponseHeader | undefined; watch_id: number; created: boolean; canceled: boolean; compact_revision: number; cancel_reason: string; fragment: boolean; events: Buffer[] }
export const WatchResponse = message<WatchResponse>('WatchResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, watch_id: { id: 2, type: 'int64' }, created: { id: 3, type: 'bool' }, canceled: { id: 4, type: 'bool' }, compact_revision: { id: 5, type: 'int64' }, cancel_reason: { id: 6, type: 'string' }, fragment: { id: 7, type: 'bool' }, events: { id: 11, type: 'bytes', rule: 'repeated' } });
export interface LeaseGrantRequest { TTL: number; ID: bigint }
export const LeaseGrantRequest = message<LeaseGrantRequest>('LeaseGrantRequest', { TTL: { id: 1, type: 'int64' }, ID: { id: 2, type: 'int64', isId: true } });
export interface LeaseGrantResponse { header: ResponseHeader | undefined; ID: bigint; TTL: number; error: string }
export const LeaseGrantResponse = message<LeaseGrantResponse>('LeaseGrantResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, ID: { id: 2, type: 'int64', isId: true }, TTL: { id: 3, type: 'int64' }, error: { id: 4, type: 'string' } });
export interface LeaseRevokeRequest { ID: bigint }
export const LeaseRevokeRequest = message<LeaseRevokeRequest>('LeaseRevokeRequest', { ID: { id: 1, type: 'int64', isId: true } });
export interface LeaseCheckpoint { ID: bigint; remaining_TTL: number }
export const LeaseCheckpoint = message<LeaseCheckpoint>('LeaseCheckpoint', { ID: { id: 1, type: 'int64', isId: true }, remaining_TTL: { id: 2, type: 'int64' } });
export interface LeaseCheckpointRequest { checkpoints: LeaseCheckpoint[] }
export const LeaseCheckpointRequest = message<LeaseCheckpointRequest>('LeaseCheckpointRequest', { checkpoints: { id: 1, type: 'LeaseCheckpoint', rule: 'repeated' } });
export interface LeaseKeepAliveRequest { ID: bigint }
export const LeaseKeepAliveRequest = message<LeaseKeepAliveRequest>('LeaseKeepAliveRequest', { ID: { id: 1, type: 'int64', isId: true } });
export interface LeaseKeepAliveResponse { header: ResponseHeader | undefined; ID: bigint; TTL: number }
export const LeaseKeepAliveResponse = message<LeaseKeepAliveResponse>('LeaseKeepAliveResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, ID: { id: 2, type: 'int64', isId: true }, TTL: { id: 3, type: 'int64' } });
export interface LeaseTimeToLiveRequest { ID: bigint; keys: boolean }
export const LeaseTimeToLiveRequest = message<LeaseTimeToLiveRequest>('LeaseTimeToLiveRequest', { ID: { id: 1, type: 'int64', isId: true }, keys: { id: 2, type: 'bool' } });
export interface LeaseTimeToLiveResponse { header: ResponseHeader | undefined; ID: bigint; TTL: number; grantedTTL: number; keys: Buffer[] }
export const LeaseTimeToLiveResponse = message<LeaseTimeToLiveResponse>('LeaseTimeToLiveResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, ID: { id: 2, type: 'int64', isId: true }, TTL: { id: 3, type: 'int64' }, grantedTTL: { id: 4, type: 'int64' }, keys: { id: 5, type: 'bytes', rule: 'repeated' } });
export interface LeaseStatus { ID: bigint }
export const LeaseStatus = message<LeaseStatus>('LeaseStatus', { ID: { id: 1, type: 'int64', isId: true } });
export interface LeaseLeasesResponse { header: ResponseHeader | undefined; leases: LeaseStatus[] }
export const LeaseLeasesResponse = message<LeaseLeasesResponse>('LeaseLeasesResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, leases: { id: 2, type: 'LeaseStatus', rule: 'repeated' } });
export interface Member { ID: bigint; name: string; peerURLs: string[]; clientURLs: string[]; isLearner: boolean }
export const Member = message<Member>('Member', { ID: { id: 1, type: 'uint64', isId: true }, name: { id: 2, type: 'string' }, peerURLs: { id: 3, type: 'string', rule: 'repeated' }, clientURLs: { id: 4, type: 'string', rule: 'repeated' }, isLearner: { id: 5, type: 'bool' } });
export interface MemberAddRequest { peerURLs: string[]; isLearner: boolean }
export const MemberAddRequest = message<MemberAddRequest>('MemberAddRequest', { peerURLs: { id: 1, type: 'string', rule: 'repeated' }, isLearner: { id: 2, type: 'bool' } });
export interface MemberAddResponse { header: ResponseHeader | undefined; member: Member | undefined; members: Member[] }
export const MemberAddResponse = message<MemberAddResponse>('MemberAddResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, member: { id: 2, type: 'Member', isOptional: true }, members: { id: 3, type: 'Member', rule: 'repeated' } });
export interface MemberRemoveRequest { ID: bigint }
export const MemberRemoveRequest = message<MemberRemoveRequest>('MemberRemoveRequest', { ID: { id: 1, type: 'uint64', isId: true } });
export interface MemberRemoveResponse { header: ResponseHeader | undefined; members: Member[] }
export const MemberRemoveResponse = message<MemberRemoveResponse>('MemberRemoveResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, members: { id: 2, type: 'Member', rule: 'repeated' } });
export interface MemberUpdateRequest { ID: bigint; peerURLs: string[] }
export const MemberUpdateRequest = message<MemberUpdateRequest>('MemberUpdateRequest', { ID: { id: 1, type: 'uint64', isId: true }, peerURLs: { id: 2, type: 'string', rule: 'repeated' } });
export interface MemberUpdateResponse { header: ResponseHeader | undefined; members: Member[] }
export const MemberUpdateResponse = message<MemberUpdateResponse>('MemberUpdateResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, members: { id: 2, type: 'Member', rule: 'repeated' } });
export interface MemberListRequest { linearizable: boolean }
export const MemberListRequest = message<MemberListRequest>('MemberListRequest', { linearizable: { id: 1, type: 'bool' } });
export interface MemberListResponse { header: ResponseHeader | undefined; members: Member[] }
export const MemberListResponse = message<MemberListResponse>('MemberListResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, members: { id: 2, type: 'Member', rule: 'repeated' } });
export interface MemberPromoteRequest { ID: bigint }
export const MemberPromoteRequest = message<MemberPromoteRequest>('MemberPromoteRequest', { ID: { id: 1, type: 'uint64', isId: true } });
export interface MemberPromoteResponse { header: ResponseHeader | undefined; members: Member[] }
export const MemberPromoteResponse = message<MemberPromoteResponse>('MemberPromoteResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, members: { id: 2, type: 'Member', rule: 'repeated' } });
export interface MoveLeaderRequest { targetID: bigint }
export const MoveLeaderRequest = message<MoveLeaderRequest>('MoveLeaderRequest', { targetID: { id: 1, type: 'uint64', isId: true } });
export interface AlarmRequest { action: number; memberID: bigint; alarm: number }
export const AlarmRequest = message<AlarmRequest>('AlarmRequest', { action: { id: 1, type: 'int32' }, memberID: { id: 2, type: 'uint64', isId: true }, alarm: { id: 3, type: 'int32' } });
export interface AlarmMember { memberID: bigint; alarm: number }
export const AlarmMember = message<AlarmMember>('AlarmMember', { memberID: { id: 1, type: 'uint64', isId: true }, alarm: { id: 2, type: 'int32' } });
export interface AlarmResponse { header: ResponseHeader | undefined; alarms: AlarmMember[] }
export const AlarmResponse = message<AlarmResponse>('AlarmResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, alarms: { id: 2, type: 'AlarmMember', rule: 'repeated' } });
export interface DowngradeRequest { action: number; version: string }
export const DowngradeRequest = message<DowngradeRequest>('DowngradeRequest', { action: { id: 1, type: 'int32' }, version: { id: 2, type: 'string' } });
export interface DowngradeResponse { header: ResponseHeader | undefined; version: string }
export const DowngradeResponse = message<DowngradeResponse>('DowngradeResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, version: { id: 2, type: 'string' } });
export interface StatusResponse { header: ResponseHeader | undefined; version: string; dbSize: number; leader: bigint; raftIndex: number; raftTerm: number; raftAppliedIndex: number; errors: string[]; dbSizeInUse: number; isLearner: boolean }
export const StatusResponse = message<StatusResponse>('StatusResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, version: { id: 2, type: 'string' }, dbSize: { id: 3, type: 'int64' }, leader: { id: 4, type: 'uint64', isId: true }, raftIndex: { id: 5, type: 'uint64' }, raftTerm: { id: 6, type: 'uint64' }, raftAppliedIndex: { id: 7, type: 'uint64' }, errors: { id: 8, type: 'string', rule: 'repeated' }, dbSizeInUse: { id: 9, type: 'int64' }, isLearner: { id: 10, type: 'bool' } });
export interface AuthenticateRequest { name: string; password: string }
export const AuthenticateRequest = message<AuthenticateRequest>('AuthenticateRequest', { name: { id: 1, type: 'string' }, password: { id: 2, type: 'string' } });
export interface AuthUserAddRequest { name: string; password: string; options: UserAddOptions | undefined }
export const AuthUserAddRequest = message<AuthUserAddRequest>('AuthUserAddRequest', { name: { id: 1, type: 'string' }, password: { id: 2, type: 'string' }, options: { id: 3, type: 'UserAddOptions', isOptional: true } });
export interface AuthUserGetRequest { name: string }
export const AuthUserGetRequest = message<AuthUserGetRequest>('AuthUserGetRequest', { name: { id: 1, type: 'string' } });
export interface AuthUserDeleteRequest { name: string }
export const AuthUserDeleteRequest = message<AuthUserDeleteRequest>('AuthUserDeleteRequest', { name: { id: 1, type: 'string' } });
export interface AuthUserChangePasswordRequest { name: string; password: string }
export const AuthUserChangePasswordRequest = message<AuthUserChangePasswordRequest>('AuthUserChangePasswordRequest', { name: { id: 1, type: 'string' }, password: { id: 2, type: 'string' } });
export interface AuthUserGrantRoleRequest { user: string; role: string }
export const AuthUserGrantRoleRequest = message<AuthUserGrantRoleRequest>('AuthUserGrantRoleRequest', { user: { id: 1, type: 'string' }, role: { id: 2, type: 'string' } });
export interface AuthUserRevokeRoleRequest { name: string; role: string }
export const AuthUserRevokeRoleRequest = message<AuthUserRevokeRoleRequest>('AuthUserRevokeRoleRequest', { name: { id: 1, type: 'string' }, role: { id: 2, type: 'string' } });
export interface AuthRoleAddRequest { name: string }
export const AuthRoleAddRequest = message<AuthRoleAddRequest>('AuthRoleAddRequest', { name: { id: 1, type: 'string' } });
export interface AuthRoleGetRequest { role: string }
export const AuthRoleGetRequest = message<AuthRoleGetRequest>('AuthRoleGetRequest', { role: { id: 1, type: 'string' } });
export interface AuthRoleDeleteRequest { role: string }
export const AuthRoleDeleteRequest = message<AuthRoleDeleteRequest>('AuthRoleDeleteRequest', { role: { id: 1, type: 'string' } });
export interface AuthRoleGrantPermissionRequest { name: string; perm: Permission | undefined }
export const AuthRoleGrantPermissionRequest = message<AuthRoleGrantPermissionRequest>('AuthRoleGrantPermissionRequest', { name: { id: 1, type: 'string' }, perm: { id: 2, type: 'Permission', isOptional: true } });
export interface AuthRoleRevokePermissionRequest { role: string; key: Buffer; range_end: Buffer }
export const AuthRoleRevokePermissionRequest = message<AuthRoleRevokePermissionRequest>('AuthRoleRevokePermissionRequest', { role: { id: 1, type: 'string' }, key: { id: 2, type: 'bytes' }, range_end: { id: 3, type: 'bytes' } });
export interface AuthStatusResponse { header: ResponseHeader | undefined; enabled: boolean; authRevision: number }
export const AuthStatusResponse = message<AuthStatusResponse>('AuthStatusResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, enabled: { id: 2, type: 'bool' }, authRevision: { id: 3, type: 'uint64' } });
export interface AuthenticateResponse { header: ResponseHeader | undefined; token: string }
export const AuthenticateResponse = message<AuthenticateResponse>('AuthenticateResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, token: { id: 2, type: 'string' } });
export interface AuthUserGetResponse { header: ResponseHeader | undefined; roles: string[] }
export const AuthUserGetResponse = message<AuthUserGetResponse>('AuthUserGetResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, roles: { id: 2, type: 'string', rule: 'repeated' } });
export interface AuthRoleGetResponse { header: ResponseHeader | undefined; perm: Permission[] }
export const AuthRoleGetResponse = message<AuthRoleGetResponse>('AuthRoleGetResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, perm: { id: 2, type: 'Permission', rule: 'repeated' } });
export interface AuthRoleListResponse { header: ResponseHeader | undefined; roles: string[] }
export const AuthRoleListResponse = message<AuthRoleListResponse>('AuthRoleListResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, roles: { id: 2, type: 'string', rule: 'repeated' } });
export interface AuthUserListResponse { header: ResponseHeader | undefined; users: string[] }
export const AuthUserListResponse = message<AuthUserListResponse>('AuthUserListResponse', { header: { id: 1, type: 'ResponseHeader', isOptional: true }, users: { id: 2, type: 'string', rule: 'repeated' } });
export interface KeyValue { key: Buffer; create_revision: number; mod_revision: number; version: number; value: Buffer; lease: bigint }
export const KeyValue = message<KeyValue>('KeyValue', { key: { id: 1, type: 'bytes' }, create_revision: { id: 2, type: 'int64' }, mod_revision: { id: 3, type: 'int64' }, version: { id: 4, type: 'int64' }, value: { id: 5, type: 'bytes' }, lease: { id: 6, type: 'int64', isId: true } });
export interface Event { type: number; kv: Buffer; prev_kv: Buffer }
export const Event = message<Event>('Event', { type: { id: 1, type: 'int32' }, kv: { id: 2, type: 'bytes' }, prev_kv: { id: 3, type: 'bytes' } });
export interface UserAddOptions { no_password: boolean }
export const UserAddOptions = message<UserAddOptions>('UserAddOptions', { no_password: { id: 1, type: 'bool' } });
export interface User { name: Buffer; password: Buffer; roles: string[]; options: UserAddOptions | undefined }
export const User = message<User>('User', { name: { id: 1, type: 'bytes' }, password: { id: 2, type: 'bytes' }, roles: { id: 3, type: 'string', rule: 'repeated' }, options: { id: 4, type: 'UserAddOptions', isOptional: true } });
export interface Permission { permType: number; key: Buffer; range_end: Buffer }
export const Permission = message<Permission>('Permission', { permType: { id: 1, type: 'int32' }, key: { id: 2, type: 'bytes' }, range_end: { id: 3, type: 'bytes' } });
export interface Role { name: Buffer; keyPermission: Permission[] }
export const Role = message<Role>('Role', { name: { id: 1, type: 'bytes' }, keyPermission: { id: 2, type: 'Permission', rule: 'repeated' } });
export interface HealthCheckRequest { service: string }
export const HealthCheckRequest = message<HealthCheckRequest>('HealthCheckRequest', { service: { id: 1, type: 'string' } });
export interface HealthCheckResponse { status: number }
export const HealthCheckResponse = message<HealthCheckResponse>('HealthCheckResponse', { status: { id: 1, type: 'int32' } });
