import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeProgram } from '#cli/program.ts';
import { ctl, ctlWith } from '#cli/testing/context.ts';
import { cluster } from '#cli/testing/users.ts';
import { runHere } from '#cli/testing/run.ts';
import { version } from '#platform/version.ts';
import { habits, translateHabits } from './habits.ts';
import { commandTexts } from './index.ts';

const program = describeProgram();
const translate = (line: string): string => translateHabits(program, line.split(' ')).join(' ');

test('harmless habits become our commands, and keep their arguments and options', () => {
  for (const [habit, ours] of Object.entries({
    'ps -a': 'get instances',
    '--context ps ps web -o json': '--context ps get instances web -o json',
    'service -o wide ls': 'get services -o wide',
    'service logs -f --tail 5 web': 'logs -f --tail 5 web',
    'service scale web=2': 'scale web=2',
    'restart web --wait': 'rollout restart --keep-image web --wait',
    'stack ps shop': 'stack status shop',
    'node ls': 'node list',
    'backup target ls': 'backup target list',
    'get pods -A': 'get instances',
    'get deployment/web': 'get service/web',
    'rollout restart deployment/web': 'rollout restart web',
    'exec -it deploy/web -- ls deploy/x': 'exec -it web -- ls deploy/x',
    'exec -w deploy/x pod/web-0 sh': 'exec -w deploy/x web-0 sh',
    'logs -f -n5 --since 1h deployment/web': 'logs -f -n5 --since 1h web',
    'status -o json shop': 'stack status shop -o json',
    'events --since 1h shop': 'events --for=shop --since 1h',
    'cordon node-1': 'node cordon node-1',
    'help cron': 'explain cron',
    'help ps': 'get --help',
    'stack help deploy': 'stack deploy --help',
    'help exec web rm -r /data': 'exec --help',
    'help secret set key --stack': 'secret set --help',
  }))
    assert.equal(translate(habit), ours);
});

test('no habit changes a command of ours, an example, a path, or the command of exec', () => {
  const examples = Object.values(commandTexts).flatMap(({ examples = {} }) =>
    Object.values(examples).map((line) => line.replace(/^.* \| /, '')),
  );
  const others = [
    'cp deploy/app.conf web:/etc',
    'exec web ps -a',
    'exec web ls',
    'logs help',
    'secret create key --wait 5m --stack shop',
    'get service ls',
    'secret create rm --stack ls',
  ];
  for (const line of [...Object.keys(commandTexts), ...examples, ...others]) assert.equal(translate(line), line);
});

test('each habit leads to commands that exist', () => {
  const exists = (line: string): boolean =>
    Object.keys(commandTexts).some((words) => {
      const isGroup = Object.keys(commandTexts).some((other) => other.startsWith(`${words} `));
      return isGroup ? line === `${words} --help` : `${line} `.startsWith(`${words} `);
    });
  for (const [pattern, habit] of Object.entries(habits))
    for (const line of 'use' in habit ? habit.use : [habit.runs])
      assert.ok(line === '--version' || exists(line), `${pattern}: ${line}`);
});

test('a habit that would stop or delete something, or an option from elsewhere, names our command and exits with 2', async () => {
  for (const [line, advice] of Object.entries({
    'up -d': /there is no command up\. Use: photoncloud-ctl stack deploy STACK\n$/,
    down: /stack delete STACK/,
    'restore shop': /backup restore STACK/,
    'clone shop staging': /stack clone STACK NAME/,
    'stop web': /Use one of:\n {2}photoncloud-ctl stack stop STACK \[SERVICE\]\n {2}photoncloud-ctl scale SERVICE=0\n$/,
    'service update --image web:2 web': /stack deploy STACK/,
    'service rm web': /delete service SERVICE/,
    'stack rm shop': /Use: photoncloud-ctl stack delete STACK\n$/,
    'secret update --help': /there is no command secret update\. Use: photoncloud-ctl secret set NAME/,
    'backup target show -h':
      /there is no command backup target show\. To list the commands: photoncloud-ctl backup target --help/,
    'nonsense --help': /there is no command nonsense/,
    'secret rm key': /secret delete SECRET/,
    'secret create key hunter2': /^(?!.*hunter2).*--from-file FILE/,
    'drain node-1': /node drain NODE/,
    'delete pod web-0': /rollout restart SERVICE/,
    'stack delete shop --force': /To confirm, use --yes/,
    'secret delete key --yes': /needs no --yes/,
    'stack deploy shop -d': /Use --detach/,
    'stack deploy shop --yes': /--allow-host-access/,
    'get pods -n shop': /no namespaces/,
    'scale deployment/web --replicas=3': /scale SERVICE=NUMBER/,
    'user audit list --user carl': /Use --actor/,
    'maintenance set @weekly': /cluster maintenance --help/,
    vpn: /network peer --help/,
    'user enable ben': /user invite NAME --reset/,
    'history shop': /rollout history STACK/,
    'undo shop': /rollout undo STACK/,
    'stack cancel shop': /rollout status STACK\n.*rollout undo STACK/,
    'rollout cancel shop': /rollout status STACK\n.*rollout undo STACK/,
    'top shop': /top \| grep shop-/,
    'volume list shop': /get volumes NAME/,
    'secret list shop': /use --stack NAME/,
  })) {
    const { ended, printed } = runHere(line.split(' '), { env: {} });
    assert.equal(await ended, 2, line);
    assert.match(printed.err, advice);
  }
});

test('habits print what our commands print', async () => {
  const context = await cluster();
  await ctlWith(context, { input: 'kind: Service\nname: web\nrun: { image: example/web:1 }' }, 'apply', '-f', '-');
  const outputOf = async (line: string): Promise<string> => {
    context.printed.out = '';
    assert.equal(await ctl(context, ...line.split(' ')), 0, line);
    return context.printed.out;
  };
  assert.match(await outputOf('service ls'), /^SERVICE .*\nweb /);
  assert.equal(await outputOf('get deployments'), await outputOf('get svc'));
  assert.equal(await outputOf('inspect web'), await outputOf('describe service web'));
  assert.match(await outputOf('restart web'), /^service\/web /);
  const { ended, printed } = runHere(['version'], { env: {} });
  assert.deepEqual([await ended, printed.out], [0, `${version}\n`]);
});
