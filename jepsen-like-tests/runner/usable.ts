import type { Nemesis } from '../nemeses/types.js'
import type { Network } from '../network/types.js'

/** A requested nemesis that cannot run, and the reason. */
export interface SkippedNemesis {
  readonly nemesis: string
  readonly reason: string
}

/**
 * Splits the requested nemeses into those that can run together on this machine and cluster, and those that must be
 * skipped. The first nemesis that needs special disks determines the kind of disk for the run.
 */
export async function selectUsableNemeses(
  nemeses: readonly Nemesis[],
  { nodes, network }: { nodes: number; network: Network },
): Promise<{ usable: readonly Nemesis[]; skipped: readonly SkippedNemesis[] }> {
  const usable: Nemesis[] = []
  const skipped: SkippedNemesis[] = []
  for (const nemesis of nemeses) {
    const reason = whyIncompatible(nemesis, { nodes, others: usable }) ?? (await nemesis.whyUnsupported(network))
    if (reason === null) usable.push(nemesis)
    else skipped.push({ nemesis: nemesis.name, reason })
  }
  return { usable, skipped }
}

function whyIncompatible(
  { disk, nodesMin = 3 }: Nemesis,
  { nodes, others }: { nodes: number; others: readonly Nemesis[] },
): string | null {
  if (nodes < nodesMin) return `it needs ${nodesMin} nodes`
  const other = disk === undefined ? undefined : others.find((each) => each.disk !== undefined && each.disk !== disk)
  return other === undefined ? null : `it needs a different kind of disk than ${other.name}`
}
