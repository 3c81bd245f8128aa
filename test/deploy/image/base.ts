// Makes a stand-in for the official Node.js image, so that the test needs no container registry.
import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, realpathSync, renameSync, symlinkSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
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
  await installDebian(rootfs, packages)
  const npmCli = realpathSync(await outputOf('which', 'npm'))
  cpSync(process.execPath, join(rootfs, 'usr/local/bin/node'))
  cpSync(dirname(dirname(npmCli)), join(rootfs, 'usr/local/lib/node_modules/npm'), { recursive: true })
  symlinkSync('../lib/node_modules/npm/bin/npm-cli.js', join(rootfs, 'usr/local/bin/npm'))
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
    ...(packages.length > 0 ? [`--include=${packages.join(',')}`] : []),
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
