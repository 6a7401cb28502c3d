// Who gives a container a name of its own.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { Owners } from '#plan/access/owners.ts';
import type { RoleBinding } from '#plan/access/principal.ts';
import { oneOffJob } from '#plan/jobs/one-off.ts';
import { withAllowedName } from './container-names.ts';

const plain: Service = { name: 'shop-db', stack: 'shop', protocol: 'tcp', ports: {}, run: { image: 'db' } };
const named = { ...plain, run: { image: 'db', container_name: 'db' } };

test('a deployer keeps the container name that an operator has given, and neither sets one nor moves it', () => {
  const changes: [before: Service | undefined, after: Service, isAllowed: boolean][] = [
    [undefined, named, false],
    [plain, named, false],
    [named, { ...named, run: { image: 'db', container_name: 'portainer' } }, false],
    [named, { ...named, mode: 'global' }, false],
    [named, { ...named, placement: { constraints: ['node.id==b'] } }, false],
    [named, { ...named, run: { ...named.run, image: 'db:2' } }, true],
    [named, plain, true],
  ];
  const roles: RoleBinding[] = [{ role: 'deployer' }, { role: 'operator', stack: 'shop' }, { role: 'operator' }];
  for (const [before, after, isAllowed] of changes)
    for (const role of roles) {
      const mayGrant = role === roles.at(-1);
      const write = {
        type: 'write',
        key: keyOf('c', 'service', 'shop-db'),
        before: JSON.stringify(before),
        after: JSON.stringify(after),
      } as const;
      const refusal = whyForbidden({ name: 'dora', roles: [role] }, write, { clusterId: 'c', owners: new Owners() });
      assert.equal(refusal === undefined, isAllowed || mayGrant, JSON.stringify([role, after, refusal]));
      const facts = {
        stack: 'shop',
        present: before ? [before] : [],
        desired: [after],
        volumes: [],
        nodes: [],
        grants: [],
        machineId: '',
      };
      const { service } = withAllowedName(after, { ...facts, mayGrant }, { services: [], containers: [] });
      assert.equal(service.run?.container_name, isAllowed || mayGrant ? after.run?.container_name : undefined);
    }
});

test('the job of run does not get the container name of its service', () => {
  assert.equal(oneOffJob(named, { id: 'a', command: [] }, undefined).run?.container_name, undefined);
});
