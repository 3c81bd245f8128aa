// Prints the cost of encoding and decoding an entry per command, compared with msgpackr on the same arrays.
// node dist/bench/micro/state-codec.js
import { Packr } from 'msgpackr'
import type { Generation, Key, SessionId, Version } from '../../src/common/base/ids.js'
import type { Command } from '../../src/store/kv/types.js'
import { recordDigest } from '../../src/store/storage/codec/digest.js'
import { decodeCommands, encodeCommands } from '../../src/store/storage/codec/entry.js'

const packr = new Packr({ useRecords: false, variableMapSize: true })
const value = new Uint8Array(256).fill(7)

function commandsOf(count: number): readonly Command[] {
  return Array.from({ length: count }, (_, i) => ({
    kind: 'write' as const,
    version: (3e15 + i) as Version,
    origin: {
      session: 'AAAAAAAAAAAAAAAAAAAAAA' as SessionId,
      sequence: 1000 + i,
      firstSent: 3e15 as Version,
      lowestPending: 900 + i,
    },
    generation: 3 as Generation,
    conditions: [],
    writes: [
      {
        kind: 'put' as const,
        key: `\0\0\0\x10key-${String(i).padStart(12, '0')}` as Key,
        codec: 'msgpack' as const,
        value,
      },
    ],
    returnCurrent: false,
  }))
}

function asArrays(commands: readonly Command[]): unknown[] {
  return commands.map((command) => {
    if (command.kind !== 'write') return []
    const { origin } = command
    const writes = command.writes.map((write) =>
      write.kind === 'put' ? [0, write.key, 3, write.value] : [1, write.key],
    )
    return [1, command.version, origin && [0, origin.sequence, origin.firstSent, origin.lowestPending], 3, [], writes, false]
  })
}

function nsPer(things: number, action: () => void): number {
  for (let i = 0; i < 20_000 / things; i++) action()
  // Short rounds, and the median of many, as other processes use the cores too.
  const rounds = []
  for (let round = 0; round < 1000; round++) {
    const times = Math.ceil(200 / things)
    const start = process.hrtime.bigint()
    for (let i = 0; i < times; i++) action()
    rounds.push(Number(process.hrtime.bigint() - start) / times / things)
  }
  return Math.round(rounds.sort((a, b) => a - b)[500]!)
}

const rows = []
for (const count of [1, 100]) {
  const commands = commandsOf(count)
  const payload = encodeCommands(commands)
  const packed = Buffer.from(packr.pack(asArrays(commands)))
  rows.push({
    commands: count,
    bytes: Math.round(payload.length / count),
    encodeNs: nsPer(count, () => encodeCommands(commands)),
    decodeNs: nsPer(count, () => decodeCommands(payload)),
    msgpackEncodeNs: nsPer(count, () => Buffer.from(packr.pack(asArrays(commands)))),
    msgpackDecodeNs: nsPer(count, () => packr.unpack(packed)),
  })
}
console.table(rows)
const record = { key: '\0\0\0\x10key-000000000001' as Key, version: 3e15 as Version, codec: 'bytes' as const, value }
console.log(`recordDigest ${nsPer(1, () => recordDigest(record))} ns`)
