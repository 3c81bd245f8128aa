/** Decides whether the native code in a release can run on a runner. */
import { HoldfastError } from '../../common/base/errors.js'

/** What native code depends on. `os` and `cpu` have the values of `process.platform` and `process.arch`. */
export interface Platform {
  readonly os: string
  readonly cpu: string
  /** `glibc` or `musl`, on Linux. */
  readonly libc?: string | undefined
  /** The value of `process.versions.modules`. Addons that use Node-API do not depend on it. */
  readonly abi?: string | undefined
}

/** A package with native code. It needs one build that fits, and a build fits every value of a field that it omits. */
export interface NativePackage {
  readonly name: string
  readonly builds: readonly Partial<Platform>[]
}

const FIELDS = ['os', 'cpu', 'libc', 'abi'] as const

/** @throws HoldfastError `FAILED_PRECONDITION` if a package has no build for the runner's platform. */
export function expectPlatform(packages: readonly NativePackage[], runner: Platform): void {
  const fits = (build: Partial<Platform>) =>
    FIELDS.every((field) => build[field] === undefined || build[field] === runner[field])
  const problems = packages
    .filter(({ builds }) => !builds.some(fits))
    .map(({ name, builds }) => `${name} is built for ${[...new Set(builds.map(describe))].join(' and ')}`)
  if (problems.length === 0) return
  const flags = `--os=${runner.os} --cpu=${runner.cpu}${runner.libc === undefined ? '' : ` --libc=${runner.libc}`}`
  const advice = `Deploy from a machine or container like the runner, or install prebuilt packages with \`npm ci ${flags}\``
  const message = `a runner is ${describe(runner)}, but ${problems.join(', and ')}. ${advice}`
  throw new HoldfastError('FAILED_PRECONDITION', message)
}

function describe({ os, cpu, libc, abi }: Partial<Platform>): string {
  const name = [os, cpu, libc].filter((part) => part !== undefined).join('-')
  return abi === undefined ? name : `${name} with Node.js ABI ${abi}`
}
