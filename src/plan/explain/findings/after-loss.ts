// Corrects the advice for a service that has lost its data, files or image with a machine, for `problems` and `why`.
// Pure.
import { type Advice, advise, commandFor, joinAdvice } from '#model/core/advice.ts';
import type { ClusterMeta, Service, Stack } from '#model/core/generated.ts';
import { rebuildCommand } from '#model/core/commands.ts';
import type { ReasonCode } from '#model/explain/reasons.ts';
import { hasLostImage } from '#plan/stacks/built-images.ts';
import { adoptableOn, type DataFacts, mayAdopt, whyUnusable } from '#plan/volumes/adoption.ts';

interface LossFacts {
  meta: ClusterMeta | undefined;
  service: Service;
  stack: Stack | undefined;
  /** Called only for a reason that a loss can cause. */
  data: () => DataFacts;
}

const commonReasons: readonly ReasonCode[] = ['bound', 'no_node'];
const imageReasons = new Set<string>([...commonReasons, 'image_missing'] satisfies ReasonCode[]);
const dataReasons = new Set<string>([
  ...commonReasons,
  'copy_marked',
  'copy_missing',
  'data_on_deleted_node',
  'data_on_failed_node',
  'local_volume',
] satisfies ReasonCode[]);
const maxNamed = 4;

/**
 * Adjusts the `usual` advice on a reason to the loss of a machine. If no live node has the service's image, it advises
 * a rebuild. After a restore of the cluster, it first points to copies of the service's volumes that nodes report and
 * the restored records do not know.
 */
export function adviceAfterLoss(facts: LossFacts, reason: string, usual: string | Advice): string | Advice {
  const { data, meta, service, stack } = facts;
  const isImageLost = imageReasons.has(reason) && stack !== undefined && hasLostImage(service, data().liveNodes);
  const advice = isImageLost ? adviceOnLostImage(stack) : usual;
  if (reason === 'files_missing' && stack?.source?.git)
    return advise`the controller sends them from the deployed commit. If this lasts, ${deployLatest(stack)}`;
  // Without a restore, the records know each move, so another copy is one that an operator has released.
  const copies =
    meta?.restore && dataReasons.has(reason) && mayAdopt(service) ? describeCopies(data(), service.name) : [];
  if (copies.length === 0) return advice;
  return advise`first check a copy that the restored cluster does not know, as it may be newer than any backup: ${joinAdvice(copies, '; ')}; otherwise ${advice}`;
}

function adviceOnLostImage(stack: Stack): Advice {
  if (!stack.source?.git)
    return advise`no running node has its image; build it again, in the directory with its source files: ${rebuildCommand(stack)}`;
  return advise`no running node has its image; the controller builds it again once no node that has it may return. If this lasts, ${deployLatest(stack)}`;
}

function deployLatest(stack: Stack): Advice {
  const effect = stack.source?.git?.paused ? ', which ends the pause and undoes a rollback' : '';
  return advise`deploy the latest commit${effect}: ${rebuildCommand(stack)}`;
}

/**
 * For each slot of a service whose recorded volumes are unusable, names the live nodes that report a copy of them, with
 * the command that binds the slot to that copy. Returns at most `maxNamed` texts.
 */
function describeCopies(facts: DataFacts, name: string): Advice[] {
  const texts = facts.volumes.flatMap((record) => {
    const why = record.service === name ? whyUnusable(facts, record) : undefined;
    if (!why) return [];
    const machineIsOff = why === 'silent';
    const condition = machineIsOff ? `, and ${record.node_id} is off` : '';
    return facts.liveNodes.flatMap((node) => {
      const volumes = adoptableOn(facts, record, node);
      const id = node.node_id;
      const command = commandFor('bindVolume', { slot: `${name}/${record.slot}`, node: id, machineIsOff });
      return volumes.length === 0
        ? []
        : advise`node ${id} reports ${volumes.join(', ')}. If the app last ran on that copy${condition}: ${command}`;
    });
  });
  return texts.slice(0, maxNamed);
}
