// The one way in which the dashboard changes something.
// Guarantees: nothing is written before the user has seen the difference and confirmed it. Host access is granted
// only for the requests that were shown. An action that the user's roles do not allow is not offered.
import { useMutation, useQuery } from '@tanstack/react-query';
import { type ReactNode, useEffect, useId, useRef, useState } from 'react';
import { call, RequestError } from '#dashboard/api/client.ts';
import { noteChanges } from '#dashboard/api/live.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import type { InputOf, OperationName, ProgressOf, ResultOf } from '#dashboard/api/types.ts';
import { type AccessRequest, type Change, Changes, HostAccess, Planned } from './changes.tsx';
import { CheckField } from './fields.tsx';
import { Failure } from './layout.tsx';
import { useNoBackup } from './no-backup.ts';
import { Outcome, useDryRun } from './review.tsx';
import { useRevocations } from './revocations.tsx';
import { Command } from './text.tsx';

interface ActionProps<N extends OperationName> {
  /** A verb, on the button that opens the dialog and on the one that confirms. */
  label: string;
  /** Of the dialog: `Scale web`. */
  title: string;
  operation: N;
  input: InputOf<N>;
  /** The stack that it concerns, for users whose roles are limited to stacks. */
  stack?: string | undefined;
  /** The difference. Not needed for an operation with a dry run. */
  changes?: readonly Change[];
  /** The equivalent command; see `ctl`. */
  command: string;
  look?: 'primary' | 'danger' | 'quiet';
  /** The fields are not filled in yet. */
  isIncomplete?: boolean;
  /** The same for fields outside the dialog, which then does not open. */
  isDisabled?: boolean;
  /** Fields and explanations, above the difference. */
  children?: ReactNode;
  /** Keeps the dialog open with the result, such as a new token, unless it returns false. */
  showResult?: (result: ResultOf<N>) => ReactNode;
  /** Explains an error better than its own advice does; undefined for the others. */
  showError?: (error: RequestError) => ReactNode;
  onOpen?: () => void;
  onClose?: () => void;
  onProgress?: (progress: ProgressOf<N>) => void;
  onDone?: (result: ResultOf<N>) => void;
}

/** Shows a button that opens the confirmation of an operation. Shows nothing if the user may not run it. */
export function Action<N extends OperationName>(props: ActionProps<N>) {
  const [isOpen, setOpen] = useState(false);
  if (!useMay(props.operation, props.stack)) return null;
  const open = (): void => {
    props.onOpen?.();
    setOpen(true);
  };
  const close = (): void => {
    props.onClose?.();
    setOpen(false);
  };
  return (
    <>
      <button
        type="button"
        className={props.look}
        aria-haspopup="dialog"
        disabled={props.isDisabled && !isOpen}
        onClick={open}
      >
        {props.label}
      </button>
      {isOpen && <Confirmation {...props} onClose={close} />}
    </>
  );
}

/** Throws if the result of an operation that writes several records reports a failure of one. */
function checkWritten(result: unknown): void {
  const records = (Array.isArray(result) ? result : []) as Partial<ResultOf<'applyDocuments'>[number]>[];
  const failures = records.flatMap(({ error, id, kind }) =>
    error ? [{ ...error, message: `${kind}/${id}: ${error.message}` }] : [],
  );
  const advice = failures[0]?.next;
  if (failures.length > 0)
    throw new RequestError({
      status: 409,
      detail: failures.map(({ message }) => message).join('\n'),
      ...(advice && { advice }),
    });
}

/**
 * Returns the state of an action's dialog: its `dryRun`, the call itself (`change`), and the `requests` for host access
 * with the `values` of their environment variables. `isAsked`: the dialog offers to grant them. `isExplained`: the call
 * was refused for lack of that grant, so its error need not be shown.
 */
function useConfirmation<N extends OperationName>({
  operation,
  input,
  isIncomplete,
  onProgress,
  title,
}: ActionProps<N>) {
  const followRevocations = useRevocations(title);
  const change = useMutation({
    gcTime: 0,
    async mutationFn(confirmed: readonly string[]) {
      const result = await call(
        operation,
        confirmed.length > 0 ? ({ ...input, confirmed } as InputOf<N>) : input,
        onProgress && { onProgress },
      );
      followRevocations(result);
      checkWritten(result);
      return result;
    },
    onSettled: () => noteChanges(),
  });
  const dryRun = useDryRun(operation, isIncomplete ? undefined : input, {
    isWriting: change.isPending || change.isSuccess,
  });
  const grantRefusal = change.error instanceof RequestError ? change.error.problem.grant_needed : undefined;
  const requests = (grantRefusal?.requests as AccessRequest[] | undefined) ?? dryRun?.preview?.host_access ?? [];
  const mayGrant = useMay('addGrant') && grantRefusal?.may_grant !== false;
  // Other operations, such as a restart, take no confirmation: their error says how to grant.
  const isAsked = mayGrant && requests.length > 0 && (dryRun !== undefined || granting.has(operation));
  const isFromUsersFiles = (request: AccessRequest): boolean =>
    !request.is_stored && operationsWithOwnFiles.has(operation);
  const values = useValues(
    isAsked ? requests.filter((request) => !isFromUsersFiles(request)) : [],
    grantRefusal !== undefined,
  );
  return { dryRun, change, requests, values, isAsked, isExplained: isAsked && grantRefusal !== undefined };
}

/**
 * Returns the query for the environment variables of these requests for host access, as lines with the request's id;
 * undefined if they have none. The user must see them, as one such as LD_PRELOAD decides what executes.
 */
function useValues(requests: readonly AccessRequest[], isRefused: boolean) {
  const uses = requests.flatMap(({ executes, id, stack }) =>
    (executes.run?.secrets ?? []).flatMap((use) => (use.variables ? { ...use, id, stack } : [])),
  );
  const query = useQuery({
    // The controller stores new values only when it refuses the change for lack of a grant.
    queryKey: ['values', uses, isRefused],
    async queryFn() {
      const lines: { id: string; line: string }[] = [];
      for (const { id, name, stack, variables = {}, version } of uses) {
        const { value } = await call('showSecret', { name, stack, version });
        const all = new Map<string, string>(
          JSON.parse(new TextDecoder().decode(Uint8Array.from(atob(value), (character) => character.charCodeAt(0)))),
        );
        lines.push(...Object.keys(variables).map((key) => ({ id, line: `${key}=${JSON.stringify(all.get(key))}` })));
      }
      return lines;
    },
    enabled: uses.length > 0,
    staleTime: 'static',
    refetchInterval: false,
    gcTime: 0,
  });
  return uses.length > 0 ? query : undefined;
}

const operationsWithOwnFiles = new Set<OperationName>(['applyDocuments', 'deployApp', 'deployStack']);
/** These store a setting of the stack, even if no service changes. */
const changingSettings = new Set<OperationName>(['setBackupSchedule', 'setStackVariables']);
const granting = new Set<OperationName>([
  'addGrant',
  'approveCommit',
  'startDatabaseRotation',
  'startDatabaseUpgrade',
  'pullStack',
  'redeployStack',
  'restoreRevision',
  'restoreStack',
  'putRecord',
  'writeEdit',
  'setSecret',
]);

/** Shows each request for host access, with its environment variables once they are loaded. */
function Requests({
  label,
  requests,
  values,
  isExplained,
}: { label: string } & Pick<ReturnType<typeof useConfirmation>, 'requests' | 'values' | 'isExplained'>) {
  const linesOf = (request: AccessRequest) => values?.data?.flatMap(({ id, line }) => (id === request.id ? line : []));
  return (
    <>
      {requests.map((request) => (
        <HostAccess key={request.id} request={request} variables={linesOf(request)} />
      ))}
      {values?.error && isExplained && <Failure error={values.error} />}
      {values?.error && !isExplained && (
        <p>Select {label} to see its environment variables. You grant the access after that.</p>
      )}
    </>
  );
}

/** Shows the dialog in which the user reviews and confirms an action. */
function Confirmation<N extends OperationName>(props: ActionProps<N>) {
  const { label, title, changes, look, isIncomplete, children, showError, showResult, onDone, onClose } = props;
  const noBackup = useNoBackup(props.operation, props.stack);
  const input = noBackup.isChosen ? { ...props.input, noBackup: true } : props.input;
  const command = noBackup.isChosen ? `${props.command} --no-backup` : props.command;
  const { dryRun, change, requests, values, isAsked, isExplained } = useConfirmation({ ...props, input });
  const [agreedIds, setAgreedIds] = useState('');
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useEffect(() => dialog.current?.showModal(), []);
  // Without the values, the button only asks the controller for them.
  const requestIdsToGrant = isAsked && values?.isSuccess !== false ? requests.map(({ id }) => id) : [];
  const isAgreed = requestIdsToGrant.length === 0 || agreedIds === requestIdsToGrant.join();
  const isReady = !isIncomplete && !change.isPending && !values?.isPending && isAgreed && dryRun?.hasPassed !== false;
  const empty = changingSettings.has(props.operation) ? 'No service changes.' : undefined;
  const onSuccess = (result: ResultOf<N>): void => {
    if (!showResult?.(result)) dialog.current?.close();
    onDone?.(result);
  };
  return (
    <dialog
      ref={dialog}
      aria-labelledby={titleId}
      onClose={onClose}
      onCancel={(event) => change.isPending && event.preventDefault()}
    >
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (isReady && !change.isSuccess) change.mutate(requestIdsToGrant, { onSuccess });
        }}
      >
        <h2 id={titleId}>{title}</h2>
        {change.isSuccess && showResult ? (
          <div className="dialog-body">{showResult(change.data)}</div>
        ) : (
          <div className="dialog-body">
            {children}
            {noBackup.isOffered && (
              <CheckField
                label="Take no backup first, since the last one has not succeeded"
                checked={noBackup.isChosen}
                onChange={noBackup.setChecked}
              />
            )}
            {changes && !(isIncomplete && changes.length === 0) && <Changes changes={changes} />}
            {dryRun && (
              <Outcome dryRun={dryRun} isBrief>
                {(preview) => <Planned preview={preview} empty={empty} />}
              </Outcome>
            )}
            <Requests label={label} requests={requests} values={values} isExplained={isExplained} />
            {requestIdsToGrant.length > 0 && (
              <label className="row">
                <input
                  type="checkbox"
                  checked={isAgreed}
                  onChange={({ target }) => setAgreedIds(target.checked ? requestIdsToGrant.join() : '')}
                />
                Grant this host access
              </label>
            )}
            <div className="field">
              <small className="muted">The same in a terminal</small>
              <Command text={isAsked ? `${command} --allow-host-access` : command} />
            </div>
            {change.error &&
              !isExplained &&
              ((change.error instanceof RequestError && showError?.(change.error)) || <Failure error={change.error} />)}
          </div>
        )}
        <footer className="row">
          {!isAgreed && <small className="muted grow">First review and grant the host access.</small>}
          <button type="button" disabled={change.isPending} onClick={() => dialog.current?.close()}>
            {change.isSuccess ? 'Close' : 'Cancel'}
          </button>
          {!change.isSuccess && (
            <button type="submit" className={look === 'danger' ? 'primary danger' : 'primary'} disabled={!isReady}>
              {change.isPending ? 'Working…' : label}
            </button>
          )}
        </footer>
      </form>
    </dialog>
  );
}
