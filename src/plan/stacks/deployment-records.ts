// Converts between services and policies, and the texts in which a deployment keeps them. Pure.
// Guarantees: a text is validated when it is read, because a deployer may have written any.
import { canonicalJson, sha256Hex } from '#model/core/digest.ts';
import type { MTLSPolicy, Service } from '#model/core/generated.ts';
import { parseJson } from '#model/core/json.ts';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import type { GrantTerms } from '#plan/grants/request.ts';

type Texts = Readonly<Record<string, string>>;

/** Returns the name of a service, or the id of a policy. */
export const nameOfRecord = (record: MTLSPolicy | Service): string =>
  'policy_id' in record ? record.policy_id : record.name;

/** Returns the texts of records, by name. */
export function textsOf(records: readonly (MTLSPolicy | Service)[]): Record<string, string> {
  return Object.fromEntries(records.map((record) => [nameOfRecord(record), encodeRecord(record)]));
}

/** Returns the valid services among the texts, by name. */
export const servicesIn = (texts: Texts = {}) => recordsIn('service', texts) as Map<string, Service>;

/** Returns the valid policies among the texts, by id. */
export const policiesIn = (texts: Texts = {}) => recordsIn('policy', texts) as Map<string, MTLSPolicy>;

function recordsIn(kind: 'policy' | 'service', texts: Texts): Map<string, MTLSPolicy | Service> {
  const records = new Map<string, MTLSPolicy | Service>();
  for (const [name, text] of Object.entries(texts)) {
    const checked = validateRecord(kind, parseJson(text) ?? null, { unknownFields: 'keep' });
    if (checked.ok && nameOfRecord(checked.record) === name) records.set(name, checked.record);
  }
  return records;
}

/** Returns the digest of what an operator has confirmed for a grant. */
export function termsDigest({ access, later_revisions, placement, service, spec_sha256 }: GrantTerms): string {
  return sha256Hex(canonicalJson({ access: access.toSorted(), later_revisions, placement, service, spec_sha256 }));
}
