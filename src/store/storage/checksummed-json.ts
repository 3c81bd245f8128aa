import { crc32 } from 'node:zlib'

/** Small JSON files, readable by people, with a checksum of their own content. */
export function encodeChecksummedJson(contents: Record<string, unknown>): Uint8Array {
  const text = `${JSON.stringify({ ...contents, checksum: checksumOf(contents) }, null, 2)}\n`
  return new Uint8Array(Buffer.from(text, 'utf8'))
}

/** The content without the checksum; null if the checksum is wrong or the bytes are no JSON object. */
export function decodeChecksummedJson(bytes: Uint8Array): Record<string, unknown> | null {
  const json = parseObject(bytes)
  if (json instanceof Error) return null
  const { checksum, ...contents } = json
  return checksum === checksumOf(contents) ? contents : null
}

/** Returns an Error that says why if the bytes are no JSON object. */
export function parseObject(bytes: Uint8Array): Record<string, unknown> | Error {
  try {
    const json: unknown = JSON.parse(Buffer.from(bytes).toString('utf8'))
    if (typeof json === 'object' && json !== null && !Array.isArray(json)) return json as Record<string, unknown>
    return new Error('it is not an object')
  } catch (error) {
    return error as Error
  }
}

/** Computed over the content as compact JSON. Parsing and printing keep the order of members. */
function checksumOf(contents: Record<string, unknown>): string {
  return crc32(JSON.stringify(contents)).toString(16).padStart(8, '0')
}
