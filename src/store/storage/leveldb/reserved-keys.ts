import { readUint56, writeUint56 } from '../../../common/protocol/log/bytes.js'

// Reserved keys sort after all records, and their values are ignored. There are two kinds:
//   sync marker:      FF FF FF FF, then the marker's number (7 bytes, at most 53 bits)
//   directory token:  FF FF FF FF FF, then the token
//
// A sync marker is a numbered key that is written to LevelDB with each sync. The WAL records the number, so a database
// without that key has lost synced data. The directory token is the random id of the data directory, and exposes a
// database that belongs to another node.

const PREFIX_BYTES = 4
const NUMBER_BYTES = 7

/** Whether the key is a sync marker or a directory token. */
export function isReservedKey(key: Uint8Array): boolean {
  return key.subarray(0, PREFIX_BYTES).every((byte) => byte === 0xff)
}

export function markerKey(marker: number): Uint8Array {
  const key = new Uint8Array(PREFIX_BYTES + NUMBER_BYTES).fill(0xff, 0, PREFIX_BYTES)
  writeUint56(key, PREFIX_BYTES, marker)
  return key
}

export function markerOf(key: Uint8Array): number {
  return readUint56(key, PREFIX_BYTES)
}

/** A bound that sorts after every sync marker and before every token. */
export const MARKERS_END = new Uint8Array(PREFIX_BYTES + 1).fill(0xff)

export function tokenKey(token: string): Uint8Array {
  return Buffer.concat([MARKERS_END, Buffer.from(token, 'latin1')])
}

export function tokenOf(key: Uint8Array): string {
  return Buffer.from(key.subarray(MARKERS_END.length)).toString('latin1')
}
