import { invalidArgument } from './arguments.js'

// A node's locality is a list of tiers, such as `['region=eu', 'zone=a']`. A leader preference is an ordered list of
// entries, such as `['region=eu,zone=a', 'region=eu']`. An entry matches the nodes that have all of its tiers.

export const TIERS_MAX = 6
const PREFERENCE_ENTRIES_MAX = 8

export function isTier(text: string): boolean {
  return /^[\w-]{1,32}=[\w.:-]{1,100}$/.test(text)
}

/** @throws HoldfastError INVALID_ARGUMENT */
export function checkLeaderPreference(preference: readonly string[]): void {
  if (preference.length > PREFERENCE_ENTRIES_MAX)
    throw invalidArgument('the leader preference', preference, `at most ${PREFERENCE_ENTRIES_MAX} entries`)
  for (const entry of preference) {
    const tiers = entry.split(',')
    if (tiers.length > TIERS_MAX || !tiers.every(isTier))
      throw invalidArgument(
        'an entry of the leader preference',
        entry,
        'a locality, such as region=eu or region=eu,zone=a',
      )
  }
}

function matches(locality: readonly string[], entry: string): boolean {
  return entry.split(',').every((tier) => locality.includes(tier))
}

/** The index of the first entry that matches, or the number of entries if none does. Lower ranks lead first. */
export function leaderRankOf(locality: readonly string[], preference: readonly string[]): number {
  const index = preference.findIndex((entry) => matches(locality, entry))
  return index === -1 ? preference.length : index
}

/** The entries that match no node of the cluster. */
export function unmatchedEntries(
  preference: readonly string[],
  nodes: readonly { readonly locality: readonly string[]; readonly membership: string }[],
): string[] {
  const members = nodes.filter(({ membership }) => membership !== 'decommissioned')
  return preference.filter((entry) => !members.some(({ locality }) => matches(locality, entry)))
}
