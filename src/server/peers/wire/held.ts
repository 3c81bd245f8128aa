import type { Key, Version } from '../../../common/base/ids.js'
import type { Reader } from '../../../common/protocol/wire/reader.js'
import { bytes, fixed64, type Writer } from '../../../common/protocol/wire/writer.js'
import type { SnapshotProgress } from '../../../store/replicas/ports.js'

export type SnapshotPosition = NonNullable<SnapshotProgress['after']>

const HELD = { upTo: fixed64(1), after: bytes(2) }
const PLACE = { key: bytes(1), version: fixed64(2) }

export function writeHeld(writer: Writer, tag: number, { upTo, after }: SnapshotProgress): void {
  writer.open(tag, (after?.key.length ?? 0) + 32)
  writer.fixed(HELD.upTo, upTo)
  if (after !== null) writeSnapshotPlace(writer, HELD.after, after)
  writer.close()
}

export function writeSnapshotPlace(writer: Writer, tag: number, { key, version }: SnapshotPosition): void {
  writer.open(tag, key.length + 16)
  writer.latin1(PLACE.key, key)
  writer.fixed(PLACE.version, version)
  writer.close()
}

export function readHeld(reader: Reader): SnapshotProgress {
  const outer = reader.enter()
  let upTo = 0
  let after: SnapshotProgress['after'] = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === HELD.upTo) upTo = reader.fixed()
    else if (tag === HELD.after) after = readSnapshotPlace(reader)
    else reader.skip()
  }
  reader.leave(outer)
  return { upTo: upTo as Version, after }
}

export function readSnapshotPlace(reader: Reader): SnapshotPosition {
  const outer = reader.enter()
  let key = ''
  let version = 0
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === PLACE.key) key = reader.latin1()
    else if (tag === PLACE.version) version = reader.fixed()
    else reader.skip()
  }
  reader.leave(outer)
  return { key: key as Key, version: version as Version }
}
