/** Keeps a deployed app's secrets out of the errors that it stores. Like the environment, they belong to the process. */
let processSecrets: readonly string[] = []

/** Sets the texts that `maskSecrets` hides by default. Longer ones must come first, as they may contain shorter ones. */
export function setMaskedTexts(texts: readonly string[]): void {
  processSecrets = texts
}

export function maskedTexts(): readonly string[] {
  return processSecrets
}

/** Call this before truncating a text, because a part of a secret is not recognized. */
export function maskSecrets(text: string, secrets = processSecrets): string {
  return secrets.reduce((masked, secret) => masked.replaceAll(secret, '[secret]'), text)
}
