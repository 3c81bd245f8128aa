import { describe, expect, it } from 'vitest'
import type { BackupInfo } from '../../../src/server/backup/catalog.js'
import { BackupRepository } from '../../../src/server/backup/repository.js'
import { planRestore } from '../../../src/server/backup/restore.js'

async function repositoryWith(...backups: { kind: string; from: number; to: number }[]): Promise<BackupRepository> {
  const files = new Map<string, Uint8Array>()
  const repository = new BackupRepository({
    location: 'memory',
    list: async () => [...files.keys()],
    read: async (_, name) => files.get(name) ?? null,
    write: async (_, name, bytes) => void files.set(name, bytes),
    remove: async () => expect.unreachable(),
    close: async () => {},
  })
  for (const backup of backups) {
    const info = { ...backup, cluster: 'a'.repeat(32), nonce: 'b'.repeat(8) } as BackupInfo
    await repository.commit(info, { chunks: [], ranges: [], histories: [], policy: '' })
  }
  return repository
}

describe.each(['incremental', 'changes'])('with a gap before a backup of the kind %s', (kind) => {
  const backups = [
    { kind: 'full', from: 0, to: 10 },
    { kind, from: 20, to: 30 },
  ]

  it('a restore goes back before the gap only if it is told to', async () => {
    const repository = await repositoryWith(...backups)
    await expect(planRestore(repository, null)).rejects.toThrow('pass --at 10 ')
    expect(await planRestore(repository, { version: 10 })).toMatchObject({ version: 10 })
  })

  it('a later full backup is restored', async () => {
    const repository = await repositoryWith(...backups, { kind: 'full', from: 0, to: 40 })
    expect(await planRestore(repository, null)).toMatchObject({ version: 40 })
  })
})
