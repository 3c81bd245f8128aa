/** Gives a new project the very Holdfast that has created it, wherever that came from. */
import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { HoldfastError } from '../../src/common/base/errors.js'
import { packageRoot, packageVersion } from '../../src/common/process/package.js'
import { serverRoot } from '../../src/common/process/server-package.js'

export const VENDOR = 'vendor'

/** The entries of both packages in a package.json. */
export interface HoldfastPackages {
  readonly sdk: string
  readonly server: string
}

/**
 * Names the packages by their version if they came from a registry. Otherwise it packs them into the project, which then
 * also installs on another machine, and after the checkout or the original tarballs are gone.
 */
export async function providePackages(project: string): Promise<HoldfastPackages> {
  const version = packageVersion()
  if (isFromRegistry(serverRoot, version)) return { sdk: version, server: version }
  await writeTarballs(join(project, VENDOR))
  return {
    sdk: `file:${VENDOR}/holdfast-${version}.tgz`,
    server: `file:${VENDOR}/holdfast-server-${version}.tgz`,
  }
}

async function writeTarballs(destination: string): Promise<void> {
  if (serverRoot !== packageRoot()) return repack([packageRoot(), serverRoot], destination)
  const packer = join(serverRoot, 'tools/lib/pack.mjs')
  // A package that was made from a checkout has neither its sources nor its tools, and so brings the tarballs along.
  if (!existsSync(packer)) return cpSync(join(serverRoot, 'dist', VENDOR), destination, { recursive: true })
  const { pack } = await import(pathToFileURL(packer).href)
  await pack(serverRoot, destination)
}

/**
 * Whether npm or pnpm has recorded that the server in `folder` came from a registry. Asking the registry would not do,
 * because a package of that name and version need not be this code.
 */
export function isFromRegistry(folder: string, version: string): boolean {
  const modules = dirname(folder)
  // pnpm puts the source of any other package in place of the version.
  if (basename(dirname(modules)).startsWith(`holdfast-server@${version}_`)) return true
  const lockFile = join(modules, '.package-lock.json')
  if (!existsSync(lockFile)) return false
  const { packages = {} } = JSON.parse(readFileSync(lockFile, 'utf8'))
  const source: string = packages['node_modules/holdfast-server']?.resolved ?? ''
  return /^https?:/.test(source) && source.endsWith(`/-/holdfast-server-${version}.tgz`)
}

async function repack(folders: readonly string[], destination: string): Promise<void> {
  const temporary = mkdtempSync(join(tmpdir(), 'holdfast-new-'))
  try {
    // An installed package may consist of hard links, which npm would pack as links but does not unpack.
    const copies = folders.map((folder, at) => {
      const copy = join(temporary, String(at))
      cpSync(folder, copy, { recursive: true, filter: (path) => path !== join(folder, 'node_modules') })
      return copy
    })
    mkdirSync(destination)
    const args = ['pack', '--loglevel=error', '--pack-destination', destination, ...copies]
    await promisify(execFile)('npm', args, { cwd: temporary }).catch((error: Error) => {
      const problem = 'Holdfast was not installed from a registry, and `npm pack` could not copy it into the project'
      throw new HoldfastError('FAILED_PRECONDITION', `${problem}; check that npm works: ${error.message}`)
    })
  } finally {
    rmSync(temporary, { recursive: true })
  }
}
