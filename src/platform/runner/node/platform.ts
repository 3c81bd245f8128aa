import { existsSync, readFileSync } from 'node:fs'
import type { Platform } from '../../deploy/platform.js'

const MAPS = '/proc/self/maps'

/** The platform of this process, and therefore of the hosts that it starts. */
export function currentPlatform(): Platform {
  const platform = { os: process.platform, cpu: process.arch, abi: process.versions.modules }
  if (process.platform !== 'linux') return platform
  const isMusl = existsSync(MAPS) && readFileSync(MAPS, 'latin1').includes('/ld-musl-')
  return { ...platform, libc: isMusl ? 'musl' : 'glibc' }
}
