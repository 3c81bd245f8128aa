import { isUtf8 } from 'node:buffer'
import { unescape as decodePercents } from 'node:querystring'

const SECRET_LENGTH_MIN = 12
const CREDENTIAL_FIELD = /(pass|password|passwd|passphrase|pwd|pin|secret|token|(api|access|private|secret)[_-]?key)$/i

/**
 * Whether a text is short, or has a short password in a URL or in JSON. Such a text must not be masked where a visitor
 * can see it: if an error quotes their input as `[secret]`, they have guessed right.
 */
export function isGuessable(text: string): boolean {
  const credentials = partsOfSecret(text).flatMap((part) => [...passwordsInUrl(part), ...credentialsInJson(part)])
  return [text, ...credentials].some(({ length }) => length < SECRET_LENGTH_MIN)
}

/** Says what is wrong with a secret that `isGuessable`, and what to do. */
export function describeGuessable(name: string): string {
  const advice = `use at least ${SECRET_LENGTH_MIN} characters, such as those of \`openssl rand -hex 16\``
  return `the secret ${name}, or a password in it, is short enough to be guessed; ${advice}`
}

/** Returns a secret, followed by the texts that an app gets by parsing it, and may then print by themselves. */
export function partsOfSecret(secret: string): string[] {
  const parts = [...stringsInJson(secret), ...passwordsInUrl(secret), ...jsonInBase64(secret)]
  // Each part is shorter than the text that contains it, so the recursion ends.
  return [secret, ...parts.flatMap(partsOfSecret)]
}

function credentialsInJson(text: string): string[] {
  return stringsInJson(text, (name) => CREDENTIAL_FIELD.test(name)).filter((value) => value !== '')
}

/** By default it returns all string values, because the name of a field does not reliably say whether it is confidential. */
function stringsInJson(text: string, isWanted = (_name: string) => true): string[] {
  const strings: string[] = []
  try {
    JSON.parse(text, (name, value: unknown) => {
      // JSON can contain a lone surrogate, which is replaced when it is printed, and which no URL can encode.
      if (typeof value === 'string' && isWanted(name)) strings.push(value.toWellFormed())
      return value
    })
    return strings
  } catch {
    return []
  }
}

/** Returns the password of a connection string, as it is written there and decoded. */
function passwordsInUrl(text: string): string[] {
  const password = /^[a-z][\w+.:-]*:\/\/[^:/?#]*:([^/?#]+)@/i.exec(text)?.[1]
  return password === undefined ? [] : [...new Set([password, decodePercents(password)])]
}

/** Key files are often encoded in base64 to fit into a variable. */
function jsonInBase64(text: string): string[] {
  if (!/^[\w+/=\s-]+$/.test(text)) return []
  const bytes = Buffer.from(text, 'base64')
  const decoded = bytes.toString()
  return isUtf8(bytes) && stringsInJson(decoded).length > 0 ? [decoded] : []
}
