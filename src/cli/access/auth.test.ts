import { test } from 'node:test';
import { cluster, deployerOf, expect, run } from '#cli/testing/users.ts';

test('auth shows the role of a user, and what it allows', async () => {
  await expect(run(await cluster(), ['user', 'whoami']), 0, / admin +\(all\)/);
  const deployer = deployerOf(await cluster());
  await expect(run(deployer, ['user', 'whoami']), 0, / deployer +\(all\)/);
  await expect(run(deployer, ['user', 'can-i', 'deploy-stack', '--stack', 'shop']), 0, /^yes/);
  await expect(
    run(deployer, ['user', 'can-i', 'drain-node']),
    1,
    /^no: this needs the role operator, and you have deployer/,
  );
  await expect(run(deployer, ['user', 'can-i', 'deploy-stak']), 2);
});
