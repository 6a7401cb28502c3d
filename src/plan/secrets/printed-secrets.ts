// Decides which texts of an app's secrets are hidden in its output, before the store gets that. Pure.
import type { SecretUse } from '#model/core/generated.ts';
import type { ReasonCode, ReasonFields } from '#model/explain/reasons.ts';
import { credentialsIn, isPasswordName } from '#model/secrets/passwords.ts';
import { decodeVariables } from '#model/secrets/secrets.ts';

/** A shorter text, such as `false` or `5432`, would hide ordinary words and numbers. */
const minLength = 6;

/**
 * A word, a path, a host name or an IPv4 address. The cause of a crash often names one, and a token is none. Only
 * an address may have a port, because `admin:12345` is a login.
 */
const plainSetting = /^([a-z./_-]+|(\d{1,3}\.){3}\d{1,3}(:\d{1,5})?)$/;

/** Returns the values that a use of a secret gives an app. All of a compose file's `environment` is in one secret. */
function valuesOf({ variables }: SecretUse, value: Buffer): string[] {
  if (!variables) return [value.toString()];
  return [...(decodeVariables(value) ?? [])]
    .filter(([name]) => Object.hasOwn(variables, name))
    .filter(([name, text]) => isPasswordName(name) || !plainSetting.test(text))
    .map(([, text]) => text);
}

/** Returns each line of the secret's values, and each password in them, as that of a URL. */
export function textsToHide(use: SecretUse, value: Buffer): string[] {
  return valuesOf(use, value)
    .flatMap((text) => [...text.split('\n'), ...credentialsIn(text)])
    .map((text) => text.trim())
    .filter((text) => text.length >= minLength);
}

/** The reasons of an instance that quote its health command, its `post_start` or its trial. */
const quotingReasons: ReadonlySet<string> = new Set<ReasonCode>([
  'database_unchecked',
  'post_start_failed',
  'probe_failed',
  'restarting',
]);

/** Applies `redact` to the reason of an instance and to its details, if it quotes output. */
export function withRedactedOutput<R extends ReasonFields>(fields: R, redact: (text: string) => string): R {
  const { reason, reason_code: code = '', reason_details: details } = fields;
  if (reason === undefined || !details || !quotingReasons.has(code)) return fields;

  const redacted = { ...details };
  for (const name of ['output', 'problem'])
    if (typeof details[name] === 'string') redacted[name] = redact(details[name]);
  return { ...fields, reason: redact(reason), reason_details: redacted };
}
