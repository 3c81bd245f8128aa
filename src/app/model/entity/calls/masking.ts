/** Hides the values of an app's secrets in texts that are stored or shown, such as error messages. */

import { processWide } from '../../../../common/base/process-wide.js'
import { isEqualValue, isRecord } from '../values/equality.js'

/** Keeps a deployed app's secrets out of the errors that it stores. Like the environment, they belong to the process. */
const masked = processWide('maskedTexts', { texts: [] as readonly string[] })

/** Sets the texts that `maskSecrets` hides by default. Longer ones must come first, as they may contain shorter ones. */
export function setMaskedTexts(texts: readonly string[]): void {
  masked.texts = texts
}

export function maskedTexts(): readonly string[] {
  return masked.texts
}

/** Call this before truncating a text, because a part of a secret is not recognized. */
export function maskSecrets(text: string, secrets = masked.texts): string {
  return secrets.reduce((result, secret) => result.replaceAll(secret, '[secret]'), text)
}

/** Returns the details of a rejection as they may be stored and sent. */
export function maskDetails(details: unknown): unknown {
  if (masked.texts.length === 0) return details
  try {
    const copy = withoutSecrets(details)
    // The copy of an Error or a URL is an empty object, which would be stored where the original is refused.
    return isEqualValue(copy, details) ? details : copy
  } catch (error) {
    return `the details are left out, because ${(error as Error).message}`
  }
}

/**
 * The limit on the nesting of a field. The rows that hold a failure add further levels, and must stay within the
 * encoder's limit.
 */
const DEPTH_MAX = 32

/** @throws Error if the value is nested too deeply, or has a secret that cannot be masked. */
export function withoutSecrets(value: unknown, depth = 0): unknown {
  if (depth > DEPTH_MAX) throw new Error('the value is nested too deeply')
  const visit = (inner: unknown) => withoutSecrets(inner, depth + 1)
  const visitEntry = ([key, inner]: [unknown, unknown]) => [visit(key), visit(inner)] as const
  if (typeof value === 'string') return maskSecrets(value)
  if (Array.isArray(value)) return value.map(visit)
  if (value instanceof Set) return new Set([...value].map(visit))
  if (value instanceof Map) return new Map([...value].map(visitEntry))
  if (isRecord(value)) return Object.fromEntries(Object.entries(value).map(visitEntry))
  // Bytes cannot be masked without corrupting them, so a field whose bytes contain a secret is omitted.
  const text = value instanceof Uint8Array ? Array.from(value, (byte) => String.fromCharCode(byte)).join('') : ''
  if (maskSecrets(text) !== text) throw new Error('the bytes contain a secret')
  return value
}
