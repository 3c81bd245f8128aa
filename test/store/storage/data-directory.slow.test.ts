import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { encodeChecksummedJson } from '../../../src/store/storage/checksummed-json.js'
import { openDataDirectory } from '../../../src/store/storage/data-directory.js'
import { newIdentity, writeIdentity } from '../../../src/store/storage/identity.js'
import { canUsePidNamespace, PID_NAMESPACE_PREFIX } from '../../support/pid-namespace.js'
import { WAIT } from '../../support/wait.js'

let parent: string
let path: string

beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'holdfast-directory-'))
  path = join(parent, 'a', 'node-1')
})

const children: ChildProcess[] = []

afterEach(async () => {
  await Promise.all(children.splice(0).map(killChild))
  await rm(parent, { recursive: true })
})

async function killChild(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  child.kill('SIGKILL')
  await once(child, 'exit')
}

/**
 * Spawns a process that opens the directory. Its `output` is the error message, or 'held' if it holds the lock until it
 * is killed.
 */
function spawnOpener(directory: string, launcher: readonly string[] = []) {
  const module = new URL('../../../src/store/storage/data-directory.js', import.meta.url).href
  return spawnScript(
    `import { openDataDirectory } from ${JSON.stringify(module)}
    const output = await openDataDirectory(${JSON.stringify(directory)}).then(() => 'held', (error) => error.message)
    process.stdout.write(output)`,
    launcher,
  )
}

/** Spawns a process that runs until it is killed, and waits for its first output. */
async function spawnScript(code: string, launcher: readonly string[] = []) {
  const program = `setInterval(() => {}, 1000)\n${code}`
  const [file, ...args] = [...launcher, process.execPath, '--input-type=module', '--eval', program]
  const child = spawn(file!, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  children.push(child)
  const earlyExit = once(child, 'exit').then(() => Promise.reject(new Error('the child process exited without output')))
  const [output] = (await Promise.race([once(child.stdout, 'data'), earlyExit])) as [Buffer]
  return { output: output.toString(), kill: () => killChild(child) }
}

function rejection(code: string, ...parts: string[]) {
  return expect.objectContaining({
    code,
    message: expect.stringMatching(new RegExp(parts.map((part) => part.replaceAll('.', '\\.')).join('.*'))),
  })
}

describe('a data directory', () => {
  it('is created with mode 0700 and a FORMAT file', async () => {
    const directory = await openDataDirectory(path)
    expect((await stat(path)).mode & 0o777).toBe(0o700)
    expect(await readFile(join(path, 'FORMAT'), 'utf8')).toBe('holdfast 4\n')
    expect((await readdir(path)).sort()).toEqual(['FORMAT', 'LOCK', 'lock.db'])
    await directory.release()
    expect((await readdir(path)).sort()).toEqual(['FORMAT', 'lock.db'])
  })

  it('cannot be opened twice by one process, and the error names the process', async () => {
    const directory = await openDataDirectory(path)
    await expect(openDataDirectory(path)).rejects.toEqual(
      rejection('FAILED_PRECONDITION', path, `in use by process ${process.pid}:`, 'stop that process'),
    )
    await directory.release()
    await (await openDataDirectory(path)).release()
  })

  it('cannot be opened through a symlink while locked, and the attempt does not release the lock', async () => {
    const directory = await openDataDirectory(path)
    await symlink(path, join(parent, 'link'))
    await expect(openDataDirectory(join(parent, 'link'))).rejects.toEqual(
      rejection('FAILED_PRECONDITION', 'link', `in use by process ${process.pid}:`),
    )
    expect((await spawnOpener(path)).output).toMatch(new RegExp(`in use by process ${process.pid}:`))
    await directory.release()
    const next = await spawnOpener(path)
    expect(next.output).toBe('held')
    await next.kill()
  })

  it('stays locked after attempts from a second copy of the module and from another thread', async () => {
    const module = new URL('../../../src/store/storage/lock.js', import.meta.url).href
    const take = (copy: string) =>
      `import(${JSON.stringify(`${module}?${copy}`)}).then(({ takeLock }) => takeLock(${JSON.stringify(path)}))`
    const inThread = `${take('thread')}.then(() => 'held', (error) => error.message)
      .then(async (output) => (await import('node:worker_threads')).parentPort.postMessage(output))`
    await mkdir(path, { recursive: true })
    const holder = await spawnScript(`
      import { Worker } from 'node:worker_threads'
      await ${take('first')}
      const second = await ${take('second')}.then(() => 'held', (error) => error.message)
      const thread = new Worker(${JSON.stringify(inThread)}, { eval: true })
      thread.on('message', (third) => process.stdout.write(JSON.stringify([second, third])))`)
    const inUse = expect.stringMatching(/in use by process \d+:/)
    expect(JSON.parse(holder.output)).toEqual([inUse, inUse])
    expect((await spawnOpener(path)).output).toEqual(inUse)
    await holder.kill()
    await (await openDataDirectory(path)).release()
  })

  it('stays locked by another process whatever LOCK contains, until that process is killed', async () => {
    const holder = await spawnOpener(path)
    const own = await readFile(join(path, 'LOCK'), 'utf8')
    await expect(openDataDirectory(path)).rejects.toEqual(
      rejection('FAILED_PRECONDITION', path, `in use by process ${own.split(' ')[0]}:`),
    )
    const stranger = own.replace(/\d+\n$/, '7\n')
    const here = own.replace(/^\d+/, `${process.pid}`)
    for (const text of [stranger, here, `${process.pid} -\n`, '999999999 some-boot:123\n']) {
      await writeFile(join(path, 'LOCK'), text)
      await expect(openDataDirectory(path)).rejects.toEqual(
        rejection(
          'FAILED_PRECONDITION',
          'in use by a process in another container or on another machine',
          `process ${text.split(' ')[0]} there`,
        ),
      )
    }
    for (const text of ['', 'x']) {
      await writeFile(join(path, 'LOCK'), text)
      await expect(openDataDirectory(path)).rejects.toEqual(
        rejection('FAILED_PRECONDITION', 'in use by another process:'),
      )
    }
    await rm(join(path, 'LOCK'))
    await expect(openDataDirectory(path)).rejects.toEqual(
      rejection('FAILED_PRECONDITION', 'in use by another process:'),
    )
    await writeFile(join(path, 'LOCK'), own)
    await holder.kill()
    const directory = await openDataDirectory(path)
    expect(await readFile(join(path, 'LOCK'), 'utf8')).toMatch(new RegExp(`^${process.pid} `))
    await directory.release()
  })

  it.skipIf(!canUsePidNamespace)(
    'is locked against a process with the same id in another pid namespace (needs root for unshare)',
    async () => {
      const holder = await spawnOpener(path, PID_NAMESPACE_PREFIX)
      const other = await spawnOpener(path, PID_NAMESPACE_PREFIX)
      const { 0: pid } = (await readFile(join(path, 'LOCK'), 'utf8')).split(' ')
      expect([holder.output, pid]).toEqual(['held', '1'])
      expect(other.output).toContain('in another container or on another machine (process 1 there)')
      await holder.kill()
      // The process was a child of the killed one, and ends a little later.
      await (await vi.waitFor(() => openDataDirectory(path), WAIT)).release()
    },
  )

  it('recreates a corrupt lock database without breaking a lock that is held', async () => {
    await (await openDataDirectory(path)).release()
    const lock = join(path, 'lock.db')
    const { ino } = await stat(join(lock, 'LOCK'))
    const corruptLock = async () => {
      for (const name of await readdir(lock)) {
        if (name !== 'LOCK') await writeFile(join(lock, name), 'damage')
      }
    }
    await corruptLock()
    const holder = await spawnOpener(path)
    expect(holder.output).toBe('held')
    await corruptLock()
    await expect(openDataDirectory(path)).rejects.toEqual(rejection('FAILED_PRECONDITION', 'in use by process'))
    for (const name of await readdir(lock)) if (name !== 'LOCK') await rm(join(lock, name))
    await expect(openDataDirectory(path)).rejects.toEqual(rejection('FAILED_PRECONDITION', 'in use by process'))
    await holder.kill()
    await corruptLock()
    await (await openDataDirectory(path)).release()
    // The file must never be replaced: a lock on the old one would not be noticed.
    expect((await stat(join(lock, 'LOCK'))).ino).toBe(ino)
  })

  it('fails to open while its lock cannot be created, and opens afterwards', async () => {
    await mkdir(path, { recursive: true })
    await writeFile(join(path, 'lock.db'), '')
    await expect(openDataDirectory(path)).rejects.toEqual(
      rejection('FAILED_PRECONDITION', path, 'written or locked: EEXIST'),
    )
    await rm(join(path, 'lock.db'))
    await (await openDataDirectory(path)).release()
  })

  it('is locked by exactly one of many concurrent attempts', async () => {
    const tries = await Promise.allSettled(Array.from({ length: 8 }, () => openDataDirectory(path)))
    const taken = tries.filter((one) => one.status === 'fulfilled')
    expect(taken).toHaveLength(1)
    await taken[0]!.value.release()
  })

  it.each([false, true])('is rejected untouched if its format is older (repairFormat: %s)', async (repairFormat) => {
    const contents = {
      FORMAT: 'holdfast 1\n',
      'node.json': Buffer.from(encodeChecksummedJson({ ...newIdentity('token'), format: 1 })).toString(),
    }
    await mkdir(join(path, 'log'), { recursive: true })
    for (const [name, text] of Object.entries(contents)) await writeFile(join(path, name), text)
    await expect(openDataDirectory(path, { repairFormat })).rejects.toEqual(
      rejection('FAILED_PRECONDITION', path, 'has format 1', 'only format 4', 'export its data with the older version'),
    )
    expect((await readdir(path)).sort()).toEqual(['FORMAT', 'log', 'node.json'])
    for (const [name, text] of Object.entries(contents)) expect(await readFile(join(path, name), 'utf8')).toBe(text)
  })

  it('is rejected if its format is newer, with both versions in the error', async () => {
    await mkdir(path, { recursive: true })
    await writeFile(join(path, 'FORMAT'), 'holdfast 5\n')
    await expect(openDataDirectory(path)).rejects.toEqual(
      rejection('FAILED_PRECONDITION', path, 'format 5', 'only format 4'),
    )
  })

  it('reports FORMAT as corrupt rather than newer if node.json has the current format, and can repair it', async () => {
    const { files, release } = await openDataDirectory(path)
    await writeIdentity(files, newIdentity('token'))
    await release()
    // One bit of the digit 2 was flipped.
    await writeFile(join(path, 'FORMAT'), 'holdfast 5\n')
    await expect(openDataDirectory(path)).rejects.toEqual(
      rejection('FAILED_PRECONDITION', 'format 5', 'FORMAT is corrupt', `holdfast node rejoin --data-dir ${path}`),
    )
    await (await openDataDirectory(path, { repairFormat: true })).release()
    expect(await readFile(join(path, 'FORMAT'), 'utf8')).toBe('holdfast 4\n')
    await writeFile(join(path, 'FORMAT'), 'holdfast 5\n')
    await writeFile(join(path, 'node.json'), '{"format":4}')
    const newer = rejection('FAILED_PRECONDITION', path, 'format 5', 'start it with the newer version')
    for (const repairFormat of [false, true]) {
      await expect(openDataDirectory(path, { repairFormat })).rejects.toEqual(newer)
    }
    expect(await readFile(join(path, 'FORMAT'), 'utf8')).toBe('holdfast 5\n')
  })

  it('is rejected untouched if FORMAT is corrupt, or missing from a non-empty directory', async () => {
    await mkdir(path, { recursive: true, mode: 0o755 })
    await writeFile(join(path, 'FORMAT'), 'holdfesT 1\n')
    await expect(openDataDirectory(path)).rejects.toEqual(rejection('FAILED_PRECONDITION', path, 'FORMAT is corrupt'))
    await rm(join(path, 'FORMAT'))
    await writeFile(join(path, 'thesis.txt'), '')
    await expect(openDataDirectory(path)).rejects.toEqual(rejection('FAILED_PRECONDITION', path, 'contains thesis.txt'))
    expect((await stat(path)).mode & 0o777).toBe(0o755)
    expect(await readdir(path)).toEqual(['thesis.txt'])
  })

  it('may already contain node.log when it is first used', async () => {
    await mkdir(path, { recursive: true })
    await writeFile(join(path, 'node.log'), 'starting')
    await (await openDataDirectory(path)).release()
  })

  it('is rejected if the path is a file', async () => {
    await writeFile(join(parent, 'file'), '')
    for (const bad of [join(parent, 'file'), join(parent, 'file', 'below')]) {
      await expect(openDataDirectory(bad)).rejects.toEqual(rejection('INVALID_ARGUMENT', bad, 'is not a directory'))
    }
  })
})
