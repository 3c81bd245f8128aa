const SEPARATOR = '|'

/**
 * Encodes `text` with up to `paddingBytesMax` bytes of padding. Equal texts get equal padding, because conditions
 * compare whole values.
 */
export function paddedValue(text: string, paddingBytesMax: number): Uint8Array {
  if (paddingBytesMax === 0) return Buffer.from(text)
  let hash = 0
  for (let index = 0; index < text.length; index++) hash = (Math.imul(hash, 31) + text.charCodeAt(index)) >>> 0
  return Buffer.from(`${text}${SEPARATOR}${'x'.repeat(hash % paddingBytesMax)}`)
}

/** The text before the padding. */
export function textOf(value: Uint8Array): string {
  const text = Buffer.from(value.buffer, value.byteOffset, value.length).toString('utf8')
  const end = text.indexOf(SEPARATOR)
  return end < 0 ? text : text.slice(0, end)
}
