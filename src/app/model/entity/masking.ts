/** Hides the values of an app's secrets in texts that are stored or shown, such as error messages. */

import { processWide } from '../../../common/base/process-wide.js'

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
