// Makes a stand-in for the official Node.js image, so that the test needs no container registry.
import { execFile } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { homedir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { readDeployFile } from '../manifests.js'

const CACHE = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'holdfast')

/** Runs a program and returns what it printed. If the program fails, the error has all of its output. */
export async function outputOf(program: string, ...args: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(program, args).catch((error: Error & { stdout: string }) => {
    throw new Error(`${error.message}\n${error.stdout}`)
  })
  return stdout.trim()
}

/** Fills `rootfs` with the Debian release that the Dockerfile names, `packages`, and this machine's Node.js and npm. */
export async function installBase(rootfs: string, packages: readonly string[] = []): Promise<void> {
  // The official build of Node.js needs this library, which the official image has too.
  await installDebian(rootfs, ['libatomic1', ...packages])
  const npmCli = realpathSync(await outputOf('which', 'npm'))
  await copyNode(join(rootfs, 'usr/local/bin'))
  cpSync(dirname(dirname(npmCli)), join(rootfs, 'usr/local/lib/node_modules/npm'), { recursive: true })
  symlinkSync('../lib/node_modules/npm/bin/npm-cli.js', join(rootfs, 'usr/local/bin/npm'))
}

/**
 * Copies this machine's Node.js into `folder`, so that any user can run it there.
 *
 * The official build is one file. That of conda-forge brings its own libraries, and looks for them in `../lib` and in
 * `./lib`. They go into the second, because those in /usr/local/lib would replace Debian's for all programs.
 */
async function copyNode(folder: string): Promise<void> {
  cpSync(process.execPath, join(folder, 'node'))
  const bin = dirname(process.execPath)
  const words = (await outputOf('ldd', process.execPath)).split(/\s+/)
  for (const library of words.filter((word) => word.startsWith(`${bin}/../lib/`))) {
    mkdirSync(join(folder, 'lib'), { recursive: true })
    writeFileSync(join(folder, 'lib', basename(library)), withoutPath(readFileSync(library), dirname(bin)))
  }
}

/**
 * Replaces a path in a library with one of the same length that does not exist. Conda writes the folder of its
 * installation into OpenSSL, which reads its settings there. Node.js does without them if they are missing, but refuses
 * to start if it may not look, as in the home of root.
 */
function withoutPath(library: Buffer, path: string): Buffer {
  const missing = '/'.padEnd(Buffer.byteLength(path), '_')
  for (let at = library.indexOf(path); at >= 0; at = library.indexOf(path, at + 1)) library.write(missing, at)
  return library
}

async function installDebian(rootfs: string, packages: readonly string[]): Promise<void> {
  const release = /^ARG BASE=.*-(\w+)-slim$/m.exec(readDeployFile('Dockerfile'))?.[1]
  if (release === undefined) throw new Error('BASE in deploy/Dockerfile does not name a Debian release')
  const mirror = await debianMirror()
  const archive = join(CACHE, `${encodeURIComponent([release, process.arch, ...packages, ...mirror].join('-'))}.tar`)
  if (existsSync(archive)) {
    await outputOf('tar', '--numeric-owner', '-xf', archive, '-C', rootfs)
    return
  }
  // In its own namespace, an interrupted debootstrap leaves no mounts behind.
  await outputOf(
    'unshare',
    '--mount',
    'debootstrap',
    '--variant=minbase',
    '--force-check-gpg',
    `--include=${packages.join(',')}`,
    release,
    rootfs,
    ...mirror,
  )
  await outputOf(
    'chroot',
    rootfs,
    'sh',
    '-c',
    'apt-get clean && rm -r /var/lib/apt/lists/* /usr/share/doc/* /usr/share/locale/*',
  )
  mkdirSync(CACHE, { recursive: true })
  const partial = `${archive}.${process.pid}`
  await outputOf('tar', '--numeric-owner', '-cf', partial, '-C', rootfs, '.')
  renameSync(partial, archive)
}

/** Returns the Debian mirror that apt uses here. On Ubuntu there is none, and debootstrap picks its default. */
async function debianMirror(): Promise<[] | [string]> {
  const sources = await outputOf('apt-get', 'indextargets', '--format', '$(REPO_URI)', 'Label: Debian')
  const mirror = sources.split('\n').find((uri) => uri.startsWith('http'))
  return mirror === undefined ? [] : [mirror]
}
