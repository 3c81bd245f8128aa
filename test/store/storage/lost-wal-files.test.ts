import { copyFile, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { openNodeFiles } from '../../../src/store/storage/files-node.js'

const BLOCK_BYTES = 4_096

it('an older copy over a WAL segment is noticed, although the node has written to it since', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-lost-wal-'))
  const files = await openNodeFiles(directory)
  const file = await files.createWalFile('segment', 4 * BLOCK_BYTES)
  onTestFinished(async () => {
    await file.close()
    await files.close()
    await rm(directory, { recursive: true })
  })
  const write = (block: number) =>
    promisify(file.writeAndSync.bind(file))({ bytes: new Uint8Array(BLOCK_BYTES).fill(1), at: block * BLOCK_BYTES })
  await write(0)
  await copyFile(join(directory, 'segment'), join(directory, 'old'))
  await write(1)
  await copyFile(join(directory, 'old'), join(directory, 'segment'))
  await write(2)
  expect(await files.findLostWalFiles()).toEqual(['segment'])
})
