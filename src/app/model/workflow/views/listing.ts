/** Derives the entry by which a run's shard lists it, counts it, and finds it after a failover if it has work to do. */

import type { Listing } from '../../entity/listing.js'
import { formatLabels } from '../api/labels.js'
import { rootNameOf } from '../rows/large-values.js'
import { indexOf } from '../state/node-index.js'
import { isFinished, nodesOf, type RunEntityState, type RunState } from '../state/run.js'

/** The index status of an id that received a call but was never started. Retention deletes it like a finished run. */
export const ABSENT = 'absent'

/** Describes how a run appears in its shard's indexes and counters. */
export function listingOf({ run }: RunEntityState, createdMs: number): Listing {
  if (run === undefined) return { status: ABSENT, updatedAt: createdMs, busyKey: null, tags: () => [] }
  const { status, updatedAt, fairnessKey } = run
  const labels = run.labels && formatLabels(run.labels)
  const root = run.parentScope && rootNameOf(run.parentScope)
  const index = indexOf(run)
  const isBusy = index.total('runningTasks') + index.size('awaitingLastPage') + index.size('awaitingResolution') > 0
  const busyKey = isBusy ? fairnessKey : null
  // The tags count the open runs that need each task. A function's steps are not known in advance, so its tags change.
  if (isFinished(status)) return { status, updatedAt, labels, root, busyKey, tags: () => [] }
  if (run.function === undefined) return { status, updatedAt, labels, root, busyKey, tags: () => allTasksOf(run) }
  const tags = index.openTasks()
  return { status, updatedAt, labels, root, busyKey, tags: () => tags, tagsKey: tags.join() }
}

function allTasksOf(run: RunState): Set<string> {
  const tasks = new Set<string>()
  for (const { spec } of nodesOf(run)) if (spec.type === 'task') tasks.add(spec.target)
  return tasks
}
