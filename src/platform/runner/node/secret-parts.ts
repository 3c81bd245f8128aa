import { isUtf8 } from 'node:buffer'
import { unescape as decodePercents } from 'node:querystring'

/** Returns a secret, followed by the texts that an app gets by parsing it, and may then print by themselves. */
export function partsOfSecret(secret: string): string[] {
  const parts = [...stringsInJson(secret), ...passwordsInUrl(secret), ...jsonInBase64(secret)]
  // Each part is shorter than the text that contains it, so the recursion ends.
  return [secret, ...parts.flatMap(partsOfSecret)]
}

/** Returns all string values, because the name of a field does not reliably say whether it is confidential. */
function stringsInJson(text: string): string[] {
  const strings: string[] = []
  try {
    JSON.parse(text, (_name, value: unknown) => {
      // JSON can contain a lone surrogate, which is replaced when it is printed, and which no URL can encode.
      if (typeof value === 'string') strings.push(value.toWellFormed())
      return value
    })
    return strings
  } catch {
    return []
  }
}

/** Returns the password of a connection string, as it is written there and decoded. */
export function passwordsInUrl(text: string): string[] {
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
