import { existsSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { DevDirectory } from '../../../cli/dev/directory.js'
import { openStore } from '../../../src/server/backup/stores/open.js'
import { openDataDirectory, restoreDataDirectory } from '../../../src/store/storage/data-directory.js'
import { CliHarness } from '../../cli/harness.js'
import { ProjectFolder } from '../../support/project-folder.js'

function pathsUnder(root: string): string[] {
  return readdirSync(root, { recursive: true, encoding: 'utf8' }).map((name) => join(root, name))
}

/** Calls `onSync` before each fsync. */
async function watchSyncs(onSync: (file: FileHandle) => Promise<void>): Promise<void> {
  await using probe = await open(import.meta.dirname)
  const prototype = Object.getPrototypeOf(probe) as FileHandle
  const { sync } = prototype
  const spy = vi.spyOn(prototype, 'sync').mockImplementation(async function (this: FileHandle) {
    await onSync(this)
    return sync.call(this)
  })
  onTestFinished(() => spy.mockRestore())
}

function newRoot(): string {
  const project = new ProjectFolder()
  onTestFinished(() => project.remove())
  return project.path
}

async function openAndRelease(path: string): Promise<void> {
  await (await openDataDirectory(path)).release()
}

async function runCli(...argv: string[]): Promise<void> {
  expect(await new CliHarness().run(argv)).toMatchObject({ exit: 0 })
}

const CREATORS: Record<string, (root: string) => Promise<unknown>> = {
  'a data directory': (root) => openAndRelease(join(root, 'data')),
  'a data directory whose parents are new too': (root) => openAndRelease(join(root, 'a/b/data')),
  'a data directory that the operator has just created': (root) => {
    mkdirSync(join(root, 'data'))
    return openAndRelease(join(root, 'data'))
  },
  'a restored directory': (root) => restoreDataDirectory(join(root, 'a/data'), (files) => files.makeDirectory('b/c')),
  'the folders of a backup, also if an earlier attempt was killed after creating one': async (root) => {
    mkdirSync(join(root, 'backups'))
    const store = await openStore(join(root, 'backups'))
    await store.write('chunks', 'a', new Uint8Array(1))
    await store.close()
  },
  'a backup key': (root) => runCli('backup', 'create-key', join(root, 'backup.key')),
  'a key for secrets': (root) => runCli('env', 'create-key', join(root, 'secrets.key')),
  'a folder of certificates': (root) => runCli('cert', 'create', join(root, 'a/certs'), '--user', 'ann'),
  'the keys for Kubernetes': (root) => runCli('cert', 'kubernetes', join(root, 'certs'), '--namespace', 'holdfast'),
  'the folder of dev': async (root) => (await new DevDirectory(join(root, 'a/dev')).lock())(),
}

// POSIX keeps a name only if its directory was synced after the name was added.
it.each(Object.entries(CREATORS))('a power failure cannot remove %s', async (_, create) => {
  const root = newRoot()
  const durable = new Set<string>()
  await watchSyncs(async (file) => {
    const { ino } = await file.stat()
    const synced = [root, ...pathsUnder(root)].find((path) => existsSync(path) && statSync(path).ino === ino)
    if (synced === undefined || !statSync(synced).isDirectory()) return
    for (const name of readdirSync(synced)) durable.add(join(synced, name))
  })
  await create(root)
  const atRisk = pathsUnder(root).filter((path) => !durable.has(path))
  expect(atRisk.map((path) => relative(root, path)).filter((path) => !/lock/i.test(path))).toEqual([])
})

it.each([
  { code: 'EINVAL', outcome: 'opened' },
  { code: 'EROFS', outcome: 'opened' },
  { code: 'EIO', outcome: expect.stringContaining('cannot be created or opened: EIO') },
])('a volume is usable if its parent cannot be synced, but not if the disk fails: $code', async ({ code, outcome }) => {
  const root = newRoot()
  mkdirSync(join(root, 'volume'))
  await watchSyncs(async (file) => {
    if ((await file.stat()).ino === statSync(root).ino) throw Object.assign(new Error(code), { code })
  })
  const actual = await openAndRelease(join(root, 'volume')).then(
    () => 'opened',
    (error: Error) => error.message,
  )
  expect(actual).toEqual(outcome)
})
