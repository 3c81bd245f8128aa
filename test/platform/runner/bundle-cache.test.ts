import { createHash } from 'node:crypto'
import { existsSync, lstatSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { deflateRawSync } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { realClock } from '../../../src/client/real-ports.js'
import { packageVersion } from '../../../src/common/process/package.js'
import { CHUNK_BYTES, encodeIndex, type FileIndex, hashChunk } from '../../../src/platform/deploy/file-index.js'
import { BundleCache } from '../../../src/platform/runner/node/bundle-cache.js'
import type { ReleaseSource } from '../../../src/platform/runner/ports.js'

const IN_USE = new Promise(() => {})
const UNUSED = Promise.resolve()

function setUp(limits = { bytes: 2 ** 30, releases: 100 }, { isDevelopment = false } = {}) {
  const time = { nowMs: 0 }
  const timers = new Set<() => unknown>()
  const setTimer = (_: number, action: () => void) => {
    timers.add(action)
    return () => void timers.delete(action)
  }
  const cache = new BundleCache({ clock: { ...realClock, wallMs: () => time.nowMs, setTimer }, isDevelopment }, limits)
  onTestFinished(() => cache.close())
  const downloaded: string[] = []

  function release(contents: Record<string, string>, changes: Partial<FileIndex> = {}): ReleaseSource {
    const stored = new Map<string, string>()
    const files = Object.entries({ 'app.mjs': '', ...contents }).map(([path, text]) => {
      const parts = text.match(new RegExp(`.{1,${CHUNK_BYTES}}`, 'gs')) ?? []
      for (const part of parts) stored.set(hashChunk(Buffer.from(part)), part)
      return {
        path,
        bytes: text.length,
        isExecutable: false,
        chunks: parts.map((part) => hashChunk(Buffer.from(part))),
      }
    })
    const code = encodeIndex({ entry: 'app.mjs', cwd: '', files, emptyFolders: [], links: [], native: [], ...changes })
    const readChunks = async (hashes: readonly string[]) => {
      const parts = hashes.map((hash) => stored.get(hash)!)
      downloaded.push(...parts)
      return parts.map((part) => deflateRawSync(part))
    }
    const sha256 = createHash('sha256').update(code).digest('hex')
    const row = { sha256, bytes: 0, libraryVersion: packageVersion(), author: '' }
    return { ...row, app: 'shop', release: 1, env: {}, readCode: async () => code, openChunks: async () => readChunks }
  }

  const fetch = async (source: ReleaseSource, unused: Promise<unknown> = IN_USE) =>
    (await cache.fetch(source, unused)).cwd!
  return { time, timers, downloaded, release, fetch }
}

const read = (folder: string, name: string) => readFileSync(join(folder, name), 'utf8')

it.each([
  { isDevelopment: false, name: 'lib.ts.mjs', isShared: false },
  { isDevelopment: true, name: 'lib.ts.mjs', isShared: true },
  { isDevelopment: true, name: 'data.json', isShared: false },
])("shares the app's $name between releases: $isShared, in development: $isDevelopment", async (row) => {
  const { release, fetch } = setUp(undefined, row)
  const inodeIn = async (edition: string) =>
    lstatSync(join(await fetch(release({ [row.name]: 'same', edition })), row.name)).ino
  expect((await inodeIn('1')) === (await inodeIn('2'))).toBe(row.isShared)
})

it('assembles a file whose chunks come in several batches', async () => {
  const { release, fetch } = setUp()
  const text = [...'abcdef'].map((letter) => letter.repeat(CHUNK_BYTES - 1)).join('')
  expect(read(await fetch(release({ large: text })), 'large') === text).toBe(true)
})

it('downloads a release once for concurrent hosts, and of the next release only what has changed', async () => {
  const { release, fetch, downloaded } = setUp()
  const files = { 'node_modules/a/a.js': 'package', logo: 'logo' }
  await Promise.all([1, 2].map(() => fetch(release({ ...files, page: 'old' }))))
  const folder = await fetch(release({ ...files, page: 'new' }))
  expect(downloaded.sort()).toEqual(['logo', 'new', 'old', 'package'])
  expect([read(folder, 'node_modules/a/a.js'), read(folder, 'logo')]).toEqual(['package', 'logo'])
})

it.each(['logo', 'node_modules/a/a.js'])(
  'does not pass on %s to the next release once a host has changed it',
  async (name) => {
    const { release, fetch } = setUp()
    writeFileSync(join(await fetch(release({ [name]: 'original' })), name), 'changed')
    expect(read(await fetch(release({ [name]: 'original', other: '' })), name)).toBe('original')
  },
)

it('restores files that a cleaner of temporary files has deleted', async () => {
  const { release, fetch, time } = setUp()
  rmSync(join(await fetch(release({ logo: 'logo' })), 'logo'))
  time.nowMs += 86_400_000
  expect(read(await fetch(release({ logo: 'logo' })), 'logo')).toBe('logo')
})

const emptyFile = (path: string) => ({ path, bytes: 0, isExecutable: false, chunks: [] })

it.each<[string, Partial<FileIndex>]>([
  ['a file above its folder', { files: [emptyFile('a/../../escaped')] }],
  ['an absolute path', { files: [emptyFile('/escaped')] }],
  ['a folder above its folder', { emptyFolders: ['../escaped'] }],
  ['a link above its folder', { links: [{ path: '../escaped', target: 'app.mjs' }] }],
  ['a link to the outside', { links: [{ path: 'a', target: '..' }] }],
  ['a link to an absolute path', { links: [{ path: 'a', target: '/etc' }] }],
  ['an entry outside', { entry: '../app.mjs' }],
  ['a working directory outside', { cwd: '..' }],
  ['too many bytes', { files: [{ ...emptyFile('a'), bytes: 2 ** 31, chunks: Array(4_096).fill('') }] }],
])('refuses a release with %s', async (_, changes) => {
  const { release, fetch } = setUp()
  await expect(fetch(release({}, changes))).rejects.toMatchObject({ code: 'DATA_LOSS' })
})

it('refuses a link below another link, whose target would lie higher than it seems', async () => {
  const { release, fetch } = setUp()
  const links = [
    { path: 'a/b', target: '' },
    { path: 'a/b/c', target: '' },
  ]
  await expect(fetch(release({}, { links }))).rejects.toThrow('EEXIST')
})

it.each([
  ['other content', deflateRawSync('LOGO')],
  ['more content than its file', deflateRawSync(Buffer.alloc(1 << 20))],
  ['no valid compression', Buffer.from('logo')],
])('refuses a chunk with %s, keeps nothing of it, and tries again', async (_, chunk) => {
  const { release, fetch } = setUp()
  const cacheFolder = dirname(await fetch(release({})))
  const corrupt = { ...release({ logo: 'logo' }), openChunks: async () => async () => [chunk] }
  await expect(fetch(corrupt, UNUSED)).rejects.toMatchObject({ code: 'DATA_LOSS' })
  await expect.poll(() => readdirSync(cacheFolder)).toEqual(['1', 'node_modules', 'owner'])
  expect(read(await fetch(release({ logo: 'logo' })), 'logo')).toBe('logo')
})

it('refuses an addon for another platform', async () => {
  const { release, fetch } = setUp()
  const native = [{ name: 'sharp', builds: [{ os: 'win32' }] }]
  await expect(fetch(release({}, { native }))).rejects.toThrow('sharp is built for win32')
})

it.each([
  { bytes: 20_000, releases: 100 },
  { bytes: 2 ** 30, releases: 1 },
])('evicts the oldest unused releases above %j, but none that is in use', async (limits) => {
  const { release, fetch } = setUp(limits)
  const folders: string[] = []
  for (const [at, unused] of [IN_USE, UNUSED, UNUSED].entries())
    folders.push(await fetch(release({ data: String(at).repeat(10_000) }), unused))
  await expect.poll(() => existsSync(folders[1]!)).toBe(false)
  expect(folders.map(existsSync)).toEqual([true, false, true])
})

it('makes the unread files of a running release look read, without taking them for changed', async () => {
  const { release, fetch, time, timers, downloaded } = setUp()
  const source = release(
    { 'public/logo': 'logo' },
    { emptyFolders: ['uploads'], links: [{ path: 'www', target: 'public' }] },
  )
  const hosts = Promise.withResolvers<void>()
  const folder = await fetch(source, hosts.promise)
  time.nowMs = Date.UTC(2030, 0)
  const due = [...timers]
  timers.clear()
  for (const action of due) action()
  for (const name of ['public/logo', 'uploads', 'www', '../node_modules/holdfast'])
    await expect.poll(() => lstatSync(join(folder, name)).atimeMs, { message: name }).toBe(time.nowMs)
  expect({ folder: await fetch(source, hosts.promise), downloaded }).toEqual({ folder, downloaded: ['logo'] })
  expect(timers.size).toBe(1)
  hosts.resolve()
  await expect.poll(() => timers.size).toBe(0)
})
