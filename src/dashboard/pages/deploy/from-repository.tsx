// Connects a stack to a git repository, or changes its connection.
import { useState } from 'react';
import { Link, useSearchParams } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import type { RequestError } from '#dashboard/api/client.ts';
import { noteChanges } from '#dashboard/api/live.ts';
import { useOwnStack } from '#dashboard/api/current-user.ts';
import { useRecords } from '#dashboard/api/queries.ts';
import type { InputOf, RecordOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { changeOf } from '#dashboard/ui/changes.tsx';
import { CheckField, CopyField, SecretField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { FoldedField, usePastedVariables } from '#dashboard/ui/pasted-variables.tsx';
import { Findings, type StackEvent } from '#dashboard/ui/review.tsx';
import { QuietButton, Sentence } from '#dashboard/ui/text.tsx';
import { hostOf } from '#dashboard/ui/values.ts';
import { HostField, stackNameOf, VariableFields, type Variables } from './fields.tsx';
import { DeployPage } from './page.tsx';

type Git = NonNullable<RecordOf<'stack'>['source']>['git'];

export default function FromRepository() {
  const own = useOwnStack();
  const stack = useSearchParams()[0].get('stack') ?? own ?? '';
  const stacks = useRecords('stack');
  return (
    <DeployPage from="repository" actions={null}>
      <Loaded query={stacks}>
        {(found) => <Form key={stack} name={stack} isDefault={stack === own} stacks={found} />}
      </Loaded>
    </DeployPage>
  );
}

function textsOf(stack: string, git: Git) {
  const { host = '', service = '', port = '' } = git?.routes?.[0] ?? {};
  const { url = '', ref = '', path = '', files = [] } = git ?? {};
  return {
    stack,
    url,
    ref,
    path,
    files: files.join(' '),
    host,
    service,
    port: String(port),
    token: '',
    fingerprint: '',
  };
}

/** Shows the form that connects a stack to a git repository, or changes its source. */
function Form({ name, isDefault, stacks }: { name: string; isDefault: boolean; stacks: readonly RecordOf<'stack'>[] }) {
  const gitOf = (stack: string): Git => stacks.find((candidate) => candidate.stack === stack)?.source?.git;
  const git = gitOf(name);
  const { values, bind } = useFields(textsOf(name, git));
  const [variables, setVariables] = useState<Variables>([]);
  const pasted = usePastedVariables();
  const [prune, setPrune] = useState(false);
  const [rehearses, setRehearses] = useState(git?.rehearses ?? false);
  const url = values.url.trim();
  const host = hostOf(values.host);
  const isSsh = url !== '' && !/^https?:/.test(url);
  const valueOf = (field: keyof typeof values): string | undefined => values[field].trim() || undefined;
  const routes = [
    ...(host ? [{ host, service: valueOf('service'), port: Number(values.port) || undefined }] : []),
    ...(git?.routes?.slice(1) ?? []),
  ];
  const files = values.files.split(' ').filter(Boolean);
  // An absent setting stays as it is.
  const input = {
    stack: values.stack.trim() || stackNameOf(url.replace(/\.git$/, '')),
    url,
    ref: valueOf('ref'),
    path: valueOf('path') ?? (git?.path && '.'),
    files: files.length > 0 || git?.files ? files : undefined,
    routes: routes.length > 0 || git?.routes ? routes : undefined,
    ...(isSsh ? { fingerprint: valueOf('fingerprint') } : { token: valueOf('token') }),
    variables: { ...pasted.variables, ...Object.fromEntries(variables.filter(([key]) => key !== '')) },
    rehearses: rehearses || git?.rehearses ? rehearses : undefined,
    prune,
  };
  return (
    <div className="column form">
      <TextField
        label="Repository"
        placeholder="https://git.example.org/ada/shop.git"
        hint="For HTTPS or SSH"
        {...bind('url')}
      />
      <TextField
        label="Stack"
        placeholder={input.stack || 'shop'}
        hint="Its name in the cluster; by default that of the repository"
        disabled={git !== undefined && !isDefault}
        {...bind('stack')}
      />
      {isSsh ? (
        <TextField
          label="Host key"
          placeholder="SHA256:…"
          hint="Optional: the fingerprint that the server must have. You get a deploy key in the next step."
          {...bind('fingerprint')}
        />
      ) : (
        <SecretField
          label="Token"
          hint={
            git
              ? 'Leave it empty to keep the stored one'
              : 'Needed for a private repository. With write access at GitHub or Gitea, commits get a status.'
          }
          {...bind('token')}
        />
      )}
      <div className="fields">
        <TextField label="Branch or tag" placeholder={git?.ref ?? 'The default branch'} {...bind('ref')} />
        <TextField label="Directory" placeholder="The top" {...bind('path')} />
        <TextField label="Compose files" placeholder="compose.yaml, if it has one" {...bind('files')} />
      </div>
      <div className="fields">
        <HostField stack={input.stack} {...bind('host')} />
        <TextField label="Service" hint="If a compose file has several" disabled={!host} {...bind('service')} />
        <TextField
          label="Port"
          type="number"
          hint="If the service has several, or none"
          disabled={!host}
          {...bind('port')}
        />
      </div>
      <VariableFields variables={variables} onChange={setVariables} />
      <FoldedField pasted={pasted} />
      <CheckField
        label="Rehearse each commit on a copy of the data first"
        checked={rehearses}
        onChange={setRehearses}
      />
      {!git && (
        <CheckField
          label="Replace the services that this stack has from other files"
          checked={prune}
          onChange={setPrune}
        />
      )}
      <div className="row">
        <Connect input={input} git={gitOf(input.stack)} isIncomplete={pasted.isIncomplete} />
      </div>
    </div>
  );
}

/** Shows the button that connects a stack to a git repository, and deploys it. */
function Connect({ input, git, isIncomplete }: { input: InputOf<'connectStack'>; git: Git; isIncomplete: boolean }) {
  const [events, setEvents] = useState<StackEvent[]>([]);
  const {
    stack,
    url,
    ref,
    path,
    files = [],
    routes = [],
    variables = {},
    token,
    fingerprint,
    prune,
    rehearses,
  } = input;
  const settings = Object.entries({ url, ref, path, files: input.files, routes: input.routes, rehearses }).filter(
    ([, value]) => value !== undefined,
  );
  const names = Object.keys(variables);
  const notes = [
    'the cluster deploys the latest commit, and then each new one',
    ...(names.length > 0 ? [`sets ${names.join(', ')}`] : []),
    ...(git?.paused ? [`this ends the pause of ${git.paused.by}: the latest commit replaces edits and rollbacks`] : []),
    ...(prune ? ['its services that the repository lacks are deleted'] : []),
  ];
  const hosts = routes.map(({ host, port, service }) =>
    [host, service && [service, port].filter(Boolean).join(':')].filter(Boolean).join('='),
  );
  const rehearsal = { rehearse: rehearses, noRehearse: rehearses === false };
  const options = { ref, path, files, routes: hosts, tokenFile: token && '-', fingerprint, prune, ...rehearsal };
  return (
    <Action
      label="Deploy"
      look="primary"
      title={`Deploy ${stack} from its repository`}
      operation="connectStack"
      input={input}
      isDisabled={stack === '' || url === '' || isIncomplete}
      changes={[{ ...changeOf(`stack/${stack}`, git, Object.fromEntries(settings)), notes }]}
      command={commandLine('connectStack', { stack, url, ...options })}
      showError={explainDenial}
      onOpen={() => setEvents([])}
      onProgress={(event) => setEvents((last) => [...last, event])}
      showResult={() => (
        <>
          <Findings events={events} />
          <Link href={`/stacks/${stack}`} className="button primary" autoFocus>
            Follow the deployment
          </Link>
        </>
      )}
    />
  );
}

/**
 * Explains that a repository has denied access, and shows the deploy key if there is one. Returns false for other
 * errors.
 */
function explainDenial({ problem: { code, deploy_key: key, detail } }: RequestError) {
  return (
    code === 'git_denied' && (
      <Notice tone="bad" title={<Sentence text={detail} />}>
        {key ? (
          <>
            <CopyField
              label="Deploy key"
              hint="Add it as a read-only key in the settings of the repository, and select Deploy again."
              text={key}
            />
            <QuietButton onClick={() => noteChanges()}>I have added it: show the services</QuietButton>
          </>
        ) : (
          <p>Check the URL. A private repository needs a token that may read it.</p>
        )}
      </Notice>
    )
  );
}
