// Tries the new settings of a backup target or an alert channel before they are saved.
// Guarantees: stores nothing. The stored keys of a target go to no other location. The caller must check that the user
// may set the secret.
import { type TargetKeys, targetSecret } from '#model/backups/backups.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { BackupTarget } from '#model/core/generated.ts';
import { isObject } from '#model/core/json.ts';
import {
  alertSecret,
  type LoginTest,
  type SecretContent,
  type SecretId,
  secretKey,
  secretTitle,
} from '#model/secrets/secrets.ts';
import { validateInput } from '#model/validation/input.ts';
import { testAlert } from '#plan/explain/problems/alerts.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { parsedObject } from '#registry/protocol.ts';
import { getRecord } from '#store/read.ts';
import { sendAlert } from '#controller/alerts/send.ts';

export interface TrialOptions extends ClusterPorts {
  testTarget: (target: BackupTarget, keys?: TargetKeys) => Promise<LoginTest>;
}

/**
 * Tests unsaved settings, which `content.value` has as JSON: sends a test alert to a channel, or tests a backup target.
 * Without new keys, the target must keep its location. Throws `invalid_argument` if the settings are invalid, or belong
 * to another secret than `content` names.
 */
export async function runTrial(options: TrialOptions, content: SecretContent): Promise<LoginTest> {
  const { clock, clusterId, random, testTarget } = options;
  const { channel: givenChannel, keys, target: givenTarget, url } = parsedObject(String(content.value)) ?? {};
  const isFor = (id: SecretId): boolean => secretKey(id) === secretKey(content);
  const channel = validateInput('alert-channel', givenChannel);
  const target = validateInput('backup-target', givenTarget);
  if (channel.ok && typeof url === 'string' && isFor(alertSecret(channel.record.name))) {
    const problem = await sendAlert({
      clusterId,
      channel: channel.record,
      url,
      alert: testAlert(random.hex(16), clock.now()),
    });
    return problem === undefined ? {} : { problem };
  }
  if (target.ok && isFor(targetSecret(target.record.name))) {
    if (isObject(keys)) return testTarget(target.record, keys);
    const stored = await getRecord(options, 'backup-target', target.record.name);
    if (stored?.storage.location === target.record.storage.location) return testTarget(target.record);
  }
  throw new PhotonError('invalid_argument', 'the settings to try are invalid', { where: secretTitle(content) });
}
