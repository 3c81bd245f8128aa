import { isUtf8 } from 'node:buffer'
import { unescape as decodePercents } from 'node:querystring'

const SECRET_LENGTH_MIN = 12
const CREDENTIAL_FIELD =
  /((?<!by)pass|password|passwd|passphrase|pwd|pin|secret|token|(api|access|private|secret)[_-]?key)$/i
/** The value of a field such as `useToken`, or a reference to another variable. */
const NO_CREDENTIAL = /^(|true|false|yes|no|none|null|0|1|\$\{\w+\}|\$[A-Z_]+)$/
/** A line of an env file, of YAML or of indented JSON. The padding of base64 and the scheme of a URL do not match. */
const SETTING = /^\s*(?:export )?"?(?<name>[\w.-]+)"? *(?<sign>=(?!=)|: ) *["']?(?<value>.+?)["']?,?$/
/** As in `?user=shop&password=…` and `Server=db;Password=…`. */
const PASSWORD_PARAMETER = /(?<=[?&](password|pwd)=)[^&\s]+|(?<=; ?(password|pwd)=)[^;"'{\n][^;\n]*/gi

/**
 * Whether a text is short, or has a short password in a connection string, JSON or an env file. Such a text must not be
 * masked where a visitor can see it: if an error quotes their input as `[secret]`, they have guessed right.
 */
export function isGuessable(text: string): boolean {
  const credentials = partsOfSecret(text).flatMap(credentialsIn)
  return [text, ...credentials].some(({ length }) => length < SECRET_LENGTH_MIN)
}

/** Returns the parts and lines of a secret that can be masked without confirming a guess. */
export function strongTextsOf(secret: string): string[] {
  const parts = partsOfSecret(secret)
  const weakParts = parts.filter(isGuessable)
  // Percent-encoding makes a password longer, but no harder to guess.
  const weakPasswords = weakParts.flatMap(passwordsInUrl).filter((each) => isGuessable(decodePercents(each)))
  // Some APIs take their key as the user, with a dummy password.
  const candidates = [...parts, ...weakParts.flatMap(usersInUrl)].filter((part) => !weakPasswords.includes(part))
  return [...candidates.filter((part) => !isGuessable(part)), ...candidates.flatMap(strongLinesOf)]
}

function strongLinesOf(text: string): string[] {
  // Any line of base64 may encode the short password.
  if (jsonInBase64(text).some(isGuessable)) return []
  return linesOf(text).filter((line) => !isGuessable(line.trim()) && !isGuessable(settingIn(line).value ?? line))
}

export function linesOf(text: string): string[] {
  return text.split(/\r?\n/)
}

/** Says what is wrong with a secret that `isGuessable`, and what to do. */
export function describeGuessable(name: string): string {
  const advice = `use at least ${SECRET_LENGTH_MIN} characters, such as those of \`openssl rand -hex 16\``
  return `the secret ${name}, or a password in it, is short enough to be guessed, so errors will not mask it; ${advice}`
}

/** Returns a secret, followed by the texts that an app gets by parsing it, and may then print by themselves. */
export function partsOfSecret(secret: string): string[] {
  const parts = [...stringsInJson(secret), ...passwordsInUrl(secret), ...jsonInBase64(secret)]
  // Each part is shorter than the text that contains it, so the recursion ends.
  return [secret, ...parts.flatMap(partsOfSecret)]
}

function credentialsIn(text: string): string[] {
  const named = [
    ...stringsInJson(text, (name) => CREDENTIAL_FIELD.test(name)),
    ...linesOf(text).flatMap(credentialsInVariable),
    ...(text.match(PASSWORD_PARAMETER) ?? []),
  ]
  return [...linesOf(text).flatMap(passwordsInUrl), ...named.filter((value) => !NO_CREDENTIAL.test(value))]
}

function credentialsInVariable(line: string): string[] {
  const { name = '', sign, value = '' } = settingIn(line)
  if (sign !== '=') return []
  return CREDENTIAL_FIELD.test(name) ? [value] : passwordsInUrl(value)
}

function settingIn(line: string): Partial<Record<string, string>> {
  return SETTING.exec(line)?.groups ?? {}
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

function usersInUrl(text: string): string[] {
  return text.match(/(?<=:\/\/)[^:/?#\s]+(?=:[^/?#]+@)/g) ?? []
}

/** Key files are often encoded in base64 to fit into a variable. */
function jsonInBase64(text: string): string[] {
  if (!/^[\w+/=\s-]+$/.test(text)) return []
  const bytes = Buffer.from(text, 'base64')
  const decoded = bytes.toString()
  return isUtf8(bytes) && stringsInJson(decoded).length > 0 ? [decoded] : []
}
