import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { filesReport } from '../../../cli/debug/machine.js'
import { siteOf } from '../../../src/server/node/locality.js'
import { DiskMonitor } from '../../../src/store/storage/disk-monitor.js'
import { openNodeFiles } from '../../../src/store/storage/files-node.js'
import { ProjectFolder } from '../../support/project-folder.js'

const MiB = 2 ** 20
/** A disk of 8 MiB, of which 1 MiB is free. POSIX counts blocks in units of `frsize`. */
const VIRTIOFS = { type: 0x65735546, bsize: MiB, frsize: 4_096, blocks: 2_048, bfree: 300, bavail: 256 }

describe('on a file system that prefers transfers of 256 blocks', () => {
  let folder: ProjectFolder
  beforeEach(() => {
    folder = new ProjectFolder()
    const statfs = vi.spyOn(fs, 'statfs').mockResolvedValue({ ...VIRTIOFS, files: 0, ffree: 0 })
    syncBuiltinESMExports()
    return () => {
      statfs.mockRestore()
      syncBuiltinESMExports()
    }
  })
  afterEach(() => folder.remove())

  it('the reserve is compared with the real free space', async () => {
    const monitor = new DiskMonitor({ directory: folder.path, reserveBytes: 0, writtenBytes: () => 0 })
    await expect.poll(() => monitor.freeBytes).not.toBeNull()
    expect(monitor.freeBytes).toBe(MiB)
  })

  it('placement gets the real capacity', async () => {
    expect(await siteOf({ dataDir: folder.path }, 'localhost')).toMatchObject({ capacityBytes: 8 * MiB })
  })

  it('a WAL segment is created only if it fits', async () => {
    const files = await openNodeFiles(folder.path)
    await expect(files.createWalFile('large', MiB + 1)).rejects.toHaveProperty('code', 'ENOSPC')
    await (await files.createWalFile('small', MiB)).close()
    await files.close()
  })

  it('a debug report has the real sizes', async () => {
    expect((await filesReport(folder.path)).disk).toMatchObject({ bytes: 8 * MiB, freeBytes: MiB })
  })
})
