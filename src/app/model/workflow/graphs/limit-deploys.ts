/**
 * Marks the limits of new runs and steps with the deploy whose code has chosen their numbers (decision 0090). The process
 * that has run that code does so, because the run's owner may have another release.
 */

import type { Deploy } from '../../entity/deploy.js'
import type { LimitSpec } from '../../limit/protocol.js'
import type { Graph } from './graph.js'

/** Marks the limits of a step, or those of a run as a whole. A limit keeps the mark that it has. */
export function withDeploy<Work extends { readonly limits?: readonly LimitSpec[] }>(work: Work, deploy: Deploy): Work {
  if (work.limits === undefined) return work
  return { ...work, limits: work.limits.map((spec) => ({ deploy, ...spec })) }
}

export function graphWithDeploy(graph: Graph, deploy: Deploy | undefined): Graph {
  if (deploy === undefined) return graph
  return { ...withDeploy(graph, deploy), nodes: graph.nodes.map((spec) => withDeploy(spec, deploy)) }
}
