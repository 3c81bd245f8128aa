import { beforeAll, describe, expect, it, vi } from 'vitest'
import { isFullVolume } from '../../../support/volume.js'
import {
  change,
  FIRST,
  filesOf,
  flip,
  open,
  outcome,
  SECOND,
  SEGMENT_BYTES,
  type WrittenWal,
  write,
  zeroSector,
} from './images.js'
import { contentsOf, entriesItem, entry, nodeItem, openTestWal } from './support.js'

// The full volume takes minutes on a busy machine.
vi.setConfig({ testTimeout: 600_000 })

const STEP = isFullVolume ? 1 : 31

describe('an unusual but valid WAL', () => {
  let written: WrittenWal

  beforeAll(async () => {
    written = await write([[nodeItem({}), entriesItem(1, [entry(1, 1)])], [entriesItem(1, [entry(2, 1)])]])
  })

  it('does not confuse sectors with zero content and unwritten ones', async () => {
    const payload = new Uint8Array(6000)
    payload[2000] = 1
    const sparse = await write([[entriesItem(1, [entry(1, 1)])], [entriesItem(1, [entry(2, 1, payload)])]])
    const expected = { before: sparse.contents[0]!, intact: sparse.contents[1]! }
    expect(sparse.contents[1]!.ranges[0]!.lastIndex).toBe(2)
    for (let at = 8192; at < 8192 + 12_288; at += STEP) {
      const found = await outcome(flip(sparse.images[1]!, FIRST, at), expected)
      expect(['same', 'corrupt: 1/2'], `at ${at}`).toContain(found)
    }
    const torn = zeroSector(sparse.images[1]!, FIRST, 8192 + 8192)
    expect(await outcome(torn, expected)).toBe('cut')
    // The list of sparse sectors was lost with the table, and is recreated so that no sector looks unwritten.
    const { files } = await open(flip(sparse.images[1]!, FIRST, 8192 + 8192))
    files.contents(FIRST)[8192 + 60]! ^= 1
    expect(contentsOf(await openTestWal(files, SEGMENT_BYTES))).toEqual(sparse.contents[1])
  })

  it('rejects another WAL format without reporting corruption', async () => {
    const { crc32 } = await import('node:zlib')
    const newer = change(written.images[0]!, FIRST, (bytes) => {
      bytes[4] = 5
      new DataView(bytes.buffer).setUint32(52, crc32(bytes.subarray(0, 52)), true)
    })
    await expect(open(newer)).rejects.toThrow('has WAL format 5, but only format 4 is supported')
    await expect(open(newer)).rejects.toHaveProperty('name', 'HoldfastError')
  })

  it('removes an incomplete segment, and keeps a complete spare one', async () => {
    const files = filesOf(new Map([...written.images[1]!, [`${SECOND}.tmp`, new Uint8Array(100).fill(7)]]))
    await openTestWal(files, SEGMENT_BYTES)
    expect(files.paths()).toEqual([FIRST])
    files.put(SECOND, new Uint8Array(SEGMENT_BYTES))
    files.put('wal/0000000003.seg', new Uint8Array(SEGMENT_BYTES))
    const wal = await openTestWal(files, SEGMENT_BYTES)
    expect(files.paths()).toEqual([FIRST, SECOND])
    expect(wal.diskBytes).toBe(2 * SEGMENT_BYTES)
  })
})

describe('a WAL that has lost data', () => {
  it('closes its files when opening fails', async () => {
    const { images } = await write([[nodeItem({}), entriesItem(1, [entry(1, 1)])], [entriesItem(1, [entry(2, 1)])]])
    const files = filesOf(change(images[1]!, FIRST, (bytes) => bytes.fill(0xff, 0, 8_192)))
    const openWalFile = files.openWalFile.bind(files)
    let open = 0
    files.openWalFile = async (path) => {
      const file = await openWalFile(path)
      const close = file.close.bind(file)
      open++
      file.close = () => {
        open--
        return close()
      }
      return file
    }
    await expect(openTestWal(files, SEGMENT_BYTES)).rejects.toThrow('the WAL is corrupt')
    expect(open).toBe(0)
  })
})
