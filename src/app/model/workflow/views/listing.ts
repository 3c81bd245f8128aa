/**
 * Derives a run's listing, by which its shard lists it and counts it, and by which a new owner of the shard finds the
 * runs that have work to do.
 *
 * - `busyKey` is the run's fairness key if its host has something to do for it, and otherwise null.
 * - `tags` are the tasks that an open run needs, and its `TAGS`. The shard counts the runs with each tag.
 * - `root` is the topmost ancestor of a child run, as `workflow/id`.
 */

import type { Listing } from '../../entity/shard/listing.js'
import { formatLabels } from '../api/labels.js'
import { rootNameOf } from '../rows/large-values.js'
import { allSteps, isFinished, type RunEntityState, type RunState } from '../state/run.js'
import { indexOf } from '../state/step-index.js'

/** The index status of an id that received a call but was never started. Retention deletes it like a finished run. */
export const ABSENT = 'absent'

/** The tags that are not tasks. No task or status begins with "#". */
export const TAGS = { diverged: '#diverged', onOldPatch: '#onOldPatch', patchPrefix: '#patch:' } as const

/** Lists a diverged run in the index of labels. It has no "=", and so differs from every label of a user. */
export const DIVERGED_LABEL = 'diverged'

/** Describes how a run appears in its shard's indexes and counters. */
export function listingOf({ run }: RunEntityState, createdMs: number): Listing {
  if (run === undefined) return { status: ABSENT, updatedAt: createdMs, busyKey: null, tags: () => [] }
  const { status, updatedAt, fairnessKey } = run
  const labels = run.labels && formatLabels(run.labels)
  const root = run.parentScope && rootNameOf(run.parentScope)
  const index = indexOf(run)
  // The host must dispatch running tasks, store the last results of maps, and find out whether transactions have
  // committed.
  const isBusy = index.total('runningTasks') + index.size('awaitingLastPage') + index.size('awaitingResolution') > 0
  const busyKey = isBusy ? fairnessKey : null
  // A graph's tasks are fixed. A function's are not known in advance, so its tags change, and `tagsKey` shows when they
  // have.
  if (isFinished(status)) return { status, updatedAt, labels, root, busyKey, tags: () => [] }
  if (run.function === undefined) return { status, updatedAt, labels, root, busyKey, tags: () => allTasksOf(run) }
  const tags = index.openTasks()
  const { oldPatches = [] } = run.function
  if (oldPatches.length > 0) tags.push(TAGS.onOldPatch, ...oldPatches.map((name) => TAGS.patchPrefix + name))
  const hasDiverged = run.function.hasDiverged === true && run.stop === undefined
  if (hasDiverged) tags.push(TAGS.diverged)
  const allLabels = hasDiverged ? [...(labels ?? []), DIVERGED_LABEL] : labels
  return { status, updatedAt, labels: allLabels, root, busyKey, tags: () => tags, tagsKey: tags.join() }
}

function allTasksOf(run: RunState): Set<string> {
  const tasks = new Set<string>()
  for (const { spec } of allSteps(run)) if (spec.type === 'task') tasks.add(spec.target)
  return tasks
}
