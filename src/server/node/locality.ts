import { invalidArgument } from '../../common/base/arguments.js'
import { isTier, TIERS_MAX } from '../../common/base/locality.js'
import type { NodeSite } from '../../store/replicas/base/ports.js'
import { capacityBytesOf } from '../../store/storage/data-directory.js'
import { readBootId } from '../../store/storage/lock.js'

/**
 * Validates the tiers of a locality, such as `['region=eu', 'zone=a']`.
 *
 * @throws HoldfastError INVALID_ARGUMENT
 */
export function checkLocality(locality: readonly string[]): void {
  const invalid = locality.find((tier) => !isTier(tier))
  if (invalid !== undefined) throw invalidArgument('a locality tier', invalid, 'name=value, such as zone=a')
  if (locality.length > TIERS_MAX) throw invalidArgument('locality', locality, `at most ${TIERS_MAX} tiers`)
  const names = new Set(locality.map((tier) => tier.split('=')[0]))
  if (names.size < locality.length) throw invalidArgument('locality', locality, 'each name once')
  if (locality.slice(0, -1).some(isHost))
    throw invalidArgument('locality', locality, 'the widest first, and the host last')
}

/**
 * Returns the node's site: its locality tiers and disk capacity, which the allocator uses to place replicas. `host` is
 * the host of the node's advertised peer address, and becomes the last tier unless the locality names a host.
 * Containers on one machine have different addresses, so the boot id then identifies the machine too.
 */
export async function siteOf(
  options: { dataDir: string; locality?: readonly string[] | undefined },
  host: string,
): Promise<NodeSite> {
  const { dataDir, locality = [] } = options
  const isHostNamed = locality.some(isHost)
  return {
    locality: isHostNamed ? locality : [...locality, `host=${host}`],
    bootId: isHostNamed ? null : await readBootId(),
    capacityBytes: await capacityBytesOf(dataDir),
  }
}

function isHost(tier: string): boolean {
  return tier.startsWith('host=')
}
