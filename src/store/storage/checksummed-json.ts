import { crc32 } from 'node:zlib'

/** Encodes an object as human-readable JSON with an added `checksum` field. Used for small metadata files. */
export function encodeChecksummedJson(contents: Record<string, unknown>): Uint8Array {
  const text = `${JSON.stringify({ ...contents, checksum: checksumOf(contents) }, null, 2)}\n`
  return new Uint8Array(Buffer.from(text, 'utf8'))
}

/** Returns the object without its checksum, or null if the checksum is wrong or the bytes are not a JSON object. */
export function decodeChecksummedJson(bytes: Uint8Array): Record<string, unknown> | null {
  const json = parseObject(bytes)
  if (json instanceof Error) return null
  const { checksum, ...contents } = json
  return checksum === checksumOf(contents) ? contents : null
}

/** Parses a JSON object. Returns the error instead of throwing it. */
export function parseObject(bytes: Uint8Array): Record<string, unknown> | Error {
  try {
    const json: unknown = JSON.parse(Buffer.from(bytes).toString('utf8'))
    if (typeof json === 'object' && json !== null && !Array.isArray(json)) return json as Record<string, unknown>
    return new Error('it is not an object')
  } catch (error) {
    return error as Error
  }
}

/** CRC-32 of the compact JSON. It is reproducible because parsing and printing preserve the order of fields. */
function checksumOf(contents: Record<string, unknown>): string {
  return crc32(JSON.stringify(contents)).toString(16).padStart(8, '0')
}
