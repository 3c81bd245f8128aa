/** Finds the native code among a release's files, and the platforms for which it was built. */
import { readFile } from 'node:fs/promises'
import type { NativePackage, Platform } from '../platform.js'
import { findPackage, type PackageJson, readPackageJson } from './packages.js'
import { ancestorsOf, displayPath } from './paths.js'
import type { Selection } from './select.js'

type Build = Partial<Platform>

const ELF_MACHINES: Readonly<Record<number, string>> = {
  3: 'ia32',
  21: 'ppc64',
  22: 's390x',
  40: 'arm',
  62: 'x64',
  183: 'arm64',
  243: 'riscv64',
  258: 'loong64',
}
const MACH_O_CPUS: Readonly<Record<number, string>> = { 16777223: 'x64', 16777228: 'arm64' }

/**
 * A package has either addons of its own, or an optional dependency for each platform, as sharp and esbuild do. The
 * builds in such dependencies count for the package that chooses among them.
 */
export async function findNativePackages({ files, packages }: Selection): Promise<NativePackage[]> {
  const builds = new Map<string, Build[]>()
  const add = (folder: string, found: Build[]) => builds.getOrInsert(folder, []).push(...found)
  for (const file of files) {
    if (!file.endsWith('.node')) continue
    add(ancestorsOf(file).find((folder) => packages.has(folder)) ?? file, buildsOfAddon(await readFile(file), file))
  }
  const variants = new Set<string>()
  for (const folder of packages) {
    for (const name of Object.keys(readPackageJson(folder).optionalDependencies ?? {})) {
      const variant = findPackage(name, folder)?.real
      const json = variant === undefined ? {} : readPackageJson(variant)
      if (variant === undefined || json.os === undefined) continue
      variants.add(variant)
      // A package such as fsevents has no counterpart on other systems, where its dependents do without it.
      if (listOf(json.os).some((os) => name.includes(os ?? '')))
        add(folder, builds.get(variant) ?? declaredBuilds(json))
    }
  }
  return [...builds]
    .filter(([folder, found]) => found.length > 0 && !variants.has(folder))
    .map(([path, found]) => ({
      name: packages.has(path) ? (readPackageJson(path).name ?? displayPath(path)) : displayPath(path),
      builds: found,
    }))
}

function declaredBuilds(json: PackageJson): Build[] {
  return listOf(json.os).flatMap((os) =>
    listOf(json.cpu).flatMap((cpu) => listOf(json.libc).map((libc) => ({ os, cpu, libc }) as Build)),
  )
}

/** Returns the values that a field of package.json allows. Undefined stands for any. */
function listOf(field: PackageJson['os']): (string | undefined)[] {
  const values = [field ?? []].flat().filter((value) => !value.startsWith('!'))
  return values.length > 0 ? values : [undefined]
}

/** Reads the header of an ELF, Mach-O or PE file. */
function buildsOfAddon(content: Buffer, file: string): Build[] {
  if (content.length < 20) return []
  const abi = abiOf(content, file)
  const magic = content.toString('hex', 0, 4)
  if (magic === '7f454c46') {
    const machine = content[5] === 2 ? content.readUInt16BE(18) : content.readUInt16LE(18)
    return [{ os: 'linux', cpu: ELF_MACHINES[machine] ?? 'unknown', libc: libcOf(content), abi }]
  }
  if (magic === 'cffaedfe') return [{ os: 'darwin', cpu: MACH_O_CPUS[content.readUInt32LE(4)] ?? 'unknown', abi }]
  // A universal binary has code for both kinds of Mac.
  if (magic === 'cafebabe') return [{ os: 'darwin', abi }]
  return magic.startsWith('4d5a') ? [{ os: 'win32' }] : []
}

/** Looks for the name of the C library that the addon links to. */
function libcOf(content: Buffer): string | undefined {
  if (content.includes('libc.so.6\0')) return 'glibc'
  return content.includes('libc.musl-') || content.includes('\0libc.so\0') ? 'musl' : undefined
}

function abiOf(content: Buffer, file: string): string | undefined {
  const symbol = 'node_register_module_v'
  const at = content.indexOf(symbol)
  if (at >= 0) return /^\d+/.exec(content.toString('latin1', at + symbol.length, at + symbol.length + 8))?.[0]
  if (!content.includes('node_module_register')) return undefined
  // This kind of addon has its version in a data structure. Unless its path names one, it was built for this Node.js.
  return /(?:\babi|\bnode-v)(\d+)[-.]/.exec(file)?.[1] ?? process.versions.modules
}
