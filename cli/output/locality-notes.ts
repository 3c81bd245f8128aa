import type { ClusterStatus, PlacementReport } from '../../src/client/index.js'
import { pluralize } from '../../src/common/base/placement.js'

type Nodes = PlacementReport['nodes']
type Range = ClusterStatus['ranges'][number]

/** The lines of `holdfast status` about replicas that are less far apart than the operator may think. */
export function localityNotes({ ranges }: ClusterStatus, placement: PlacementReport | null): string {
  if (placement === null) return ''
  const nodes = placement.nodes.filter(
    ({ membership, locality }) => membership !== 'decommissioned' && locality.length > 0,
  )
  return tiersNote(nodes) + majorityNote(ranges, nodes)
}

/** The allocator compares localities tier by tier, so to it `zone=a` and `region=eu,zone=a` have nothing in common. */
function tiersNote(nodes: Nodes): string {
  const [first, ...others] = nodes.map(({ id, locality }) => ({
    id,
    tiers: locality.map((tier) => tier.split('=')[0]).join(),
  }))
  if (first === undefined) return ''
  const other = others.find(({ tiers }) => tiers !== first.tiers)
  if (other === undefined) return ''
  const problem = `node ${first.id} has the tiers ${first.tiers}, but node ${other.id} has ${other.tiers}`
  return `\nReplicas may not be spread: ${problem}. Give --locality the same names in the same order on all nodes.`
}

/** Names the smallest failure domain that has the majority of some range. One that has all nodes surprises nobody. */
function majorityNote(ranges: readonly Range[], nodes: Nodes): string {
  const domains = [...nodesByDomain(nodes)].filter(([, ids]) => ids.length > 1 && ids.length < nodes.length)
  for (const [domain, ids] of domains.toSorted(([, a], [, b]) => a.length - b.length)) {
    const count = ranges.filter((range) => hasMajorityOn(range, ids)).length
    if (count > 0) return `\nThe loss of ${domain} would stop ${pluralize(count, 'range')}, whose majority is there.`
  }
  return ''
}

function nodesByDomain(nodes: Nodes): Map<string, number[]> {
  const domains = new Map<string, number[]>()
  for (const { id, locality } of nodes) {
    for (let length = locality.length; length > 0; length--) {
      const domain = locality.slice(0, length).join()
      domains.getOrInsert(domain, []).push(id)
    }
  }
  return domains
}

function hasMajorityOn({ members }: Range, ids: readonly number[]): boolean {
  // During a move, this counts the voters that the range will have.
  const voters = members.filter(({ role }) => role === 'voter' || role === 'incoming')
  return 2 * voters.filter(({ node }) => ids.includes(node)).length > voters.length
}
