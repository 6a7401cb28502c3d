// Words the advice on findings, with what the cluster's records add to the advice of a reason.
import type { Advice } from '#model/core/advice.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { hasNoBackup } from '#plan/backups/findings.ts';
import { signingApis } from '#plan/certificates/controller-order.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { type DataFacts, dataFactsOf } from '#plan/volumes/adoption.ts';
import { adviceAfterLoss } from './after-loss.ts';
import { recordsOf } from './facts.ts';
import { aboutFinding, type ClusterFinding } from './finding.ts';

/** Returns a function that gives the advice on a finding of this cluster. */
export function createAdviser(tables: ClusterTables): (finding: ClusterFinding) => string | Advice {
  const meta = tables.meta?.record;
  const signers = signingApis(recordsOf(tables.controllers));
  let dataFacts: DataFacts | undefined;
  const data = (): DataFacts => (dataFacts ??= dataFactsOf(tables));

  return (finding) => {
    const { details, reason, service: name } = finding;
    const about = { signers, ...aboutFinding(finding) };
    if (name !== undefined) about.hasNoBackup = hasNoBackup(meta, recordsOf(tables.backups.get(name)), name);
    const usual = finding.advice ?? adviceOn(reason, about, details);

    const service = tables.services.get(name ?? '')?.record;
    if (!service) return usual;
    const stack = tables.stacks.get(service.stack ?? '')?.record;
    return adviceAfterLoss({ meta, service, stack, data }, reason, usual);
  };
}
