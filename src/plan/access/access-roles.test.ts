// Names and rights in etcd.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  nodeOfRole,
  userRoleOf,
  type StoreClient,
  type StoreRole,
  storeRoles,
  storeUser,
  clientsOf,
  directRoles,
} from './access-roles.ts';
import { type StoreRight, stepsToGrant, type StoreUsers } from './user-changes.ts';

describe('access rights in the store', () => {
  test('a user name fits into a common name, and is unique for each client', () => {
    assert.equal(storeUser('prod', { kind: 'node', name: 'rack1.node-7' }), 'node-rack1.node-7@prod');
    assert.equal(storeUser('prod', { kind: 'mesh' }), 'mesh@prod');
    assert.equal(storeUser('prod', { kind: 'operator' }), 'operator@prod');
    const long = 'x'.repeat(60);
    const clients: StoreClient[] = [
      { kind: 'node', name: long },
      { kind: 'node', name: `${long}a` },
      { kind: 'operator', name: long },
      { kind: 'operator' },
      { kind: 'controller' },
      { kind: 'mesh' },
      { kind: 'etcd' },
    ];
    const users = [long, 'prod', `${long}y`].flatMap((cluster) => clients.map((client) => storeUser(cluster, client)));
    assert.equal(new Set(users).size, users.length);
    for (const user of users) assert.ok(user.length <= 64, user);
    assert.match(storeUser(long, { kind: 'node', name: long }), /^node-[0-9a-f]{40}$/);
  });

  test('a node writes only its reports and its liveness, a sidecar writes nothing, and no client has rights outside its cluster', () => {
    const written = (client: StoreClient) =>
      storeRoles('prod', client)
        .flatMap(({ rights }) => rights)
        .filter(({ write }) => write)
        .map(({ prefix }) => prefix.replace('photoncloud/clusters/prod/', ''));
    assert.deepEqual(written({ kind: 'node', name: 'a' }), ['reports/a/', 'liveness/a']);
    assert.deepEqual(written({ kind: 'mesh' }), []);
    for (const client of [{ kind: 'node', name: 'a' }, { kind: 'mesh' }, { kind: 'operator' }] as const)
      for (const { name, rights } of storeRoles('prod', client)) {
        assert.match(name, /^photoncloud\/prod\//);
        for (const { prefix } of rights) assert.match(prefix, /^(photoncloud|deployer|secrets)\/clusters\/prod\//);
      }
  });

  test('a node loses rights that it does not need', () => {
    const clusterKey = (path: string): string => `photoncloud/clusters/prod/${path}`;
    const client: StoreClient = { kind: 'node', name: 'a' };
    const [shared, own] = storeRoles('prod', client);
    assert.ok(shared && own);
    const rightsOf = (role: StoreRole): [string, StoreRight][] =>
      role.rights.map(({ prefix, write }) => [prefix, write ? 'readwrite' : 'read']);
    const excess = new Map<string, ReadonlyMap<string, StoreRight>>([
      [
        shared.name,
        new Map([...rightsOf(shared), [clusterKey('instances/'), 'readwrite'], [clusterKey('events/'), 'readwrite']]),
      ],
      [own.name, new Map([...rightsOf(own), [clusterKey('nodes/a'), 'readwrite']])],
    ]);
    const users = new Map([[storeUser('prod', client), [shared.name, own.name]]]);
    const steps = (roles: StoreUsers['roles']) => stepsToGrant('prod', [client], { users, roles });
    assert.deepEqual(steps(excess), [
      { step: 'grant_right', role: shared.name, prefix: clusterKey('instances/'), write: false },
      { step: 'revoke_right', role: shared.name, prefix: clusterKey('events/') },
      { step: 'grant_right', role: own.name, prefix: clusterKey('nodes/a'), write: false },
    ]);
    assert.deepEqual(steps(new Map([shared, own].map((role) => [role.name, new Map(rightsOf(role))]))), []);
  });

  test('the store has no role for viewers and deployers', () => {
    const steps = stepsToGrant('prod', clientsOf([]), { users: new Map(), roles: new Map() });
    const added = steps.flatMap((step) => (step.step === 'add_role' ? step.role : []));
    assert.deepEqual(added.sort(), ['photoncloud/prod/mesh', 'photoncloud/prod/operator', 'root']);
  });

  test("a user's role follows from the roles in etcd; a controller is no user", () => {
    const namesOf = (client: StoreClient) => storeRoles('prod', client).map(({ name }) => name);
    for (const role of directRoles) assert.equal(userRoleOf('prod', namesOf({ kind: 'operator', role })), role);
    assert.equal(userRoleOf('prod', namesOf({ kind: 'controller' })), undefined);
    assert.equal(userRoleOf('stg', namesOf({ kind: 'operator' })), undefined);
  });

  test('a node has its own role, in its own cluster only', () => {
    const [shared, own] = storeRoles('prod', { kind: 'node', name: 'a.b' });
    assert.equal(nodeOfRole('prod', own?.name ?? ''), 'a.b');
    assert.equal(nodeOfRole('prod', shared?.name ?? ''), undefined);
    assert.equal(nodeOfRole('pro', own?.name ?? ''), undefined);
  });
});
