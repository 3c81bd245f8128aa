/**
 * Keeps the children of a run on the code that the run started with (decision 0186).
 *
 * A child's graph is built when the child starts, possibly many deploys after its parent's. So the parent sends *pins*:
 * the version of the child's workflow, and the newest versions of all tasks and workflows at the time when the root run
 * started. A host can list several versions of a workflow, and builds the child with the pinned one.
 *
 * Say that the task `charge` has gone from version 1 to 2 meanwhile, and the child's workflow was changed to use it
 * without getting a new version itself. The child is then *refused*, and its parent waits. Substituting version 1 of
 * the task would be wrong too, because the changed workflow passes the arguments of version 2.
 */
import { RejectedError } from '../../entity/calls/outcome.js'
import { hasChildren, type StepSpec } from './graph.js'

/** The highest version of each task and workflow in some set, under keys such as `task charge`. */
export type Versions = Readonly<Record<string, number>>

/** What a parent requires of a child. */
export interface VersionPins {
  /** The version of the child's workflow. */
  readonly workflow?: number | undefined
  /** The newest versions of the tasks and workflows that were hosted when the root run started. */
  readonly atStart?: Versions | undefined
}

export function workflowKey(name: string): string {
  return `workflow ${name}`
}

/** `ids` have the form `name@version`. */
export function taskVersions(ids: Iterable<string>): Versions {
  const entries = [...ids].map((id) => {
    const at = id.lastIndexOf('@')
    return { [`task ${id.slice(0, at)}`]: Number(id.slice(at + 1)) }
  })
  return highestVersions(entries)
}

/** Returns the versions of the tasks and child workflows of a graph. */
function versionsIn(steps: readonly StepSpec[]): Versions {
  const taskIds = steps.filter(({ type }) => type === 'task').map(({ target }) => target)
  const workflows = steps.flatMap(({ target, version }) => (version ? [{ [workflowKey(target)]: version }] : []))
  return highestVersions([taskVersions(taskIds), ...workflows])
}

/** Returns the versions that a new run passes on to its children, or undefined if it can have none. */
export function versionsToPin(
  steps: readonly StepSpec[],
  hosted: () => Versions,
  inherited?: Versions,
): Versions | undefined {
  if (!steps.some(hasChildren)) return undefined
  const taskIds = steps.filter(({ type }) => type === 'task').map(({ target }) => target)
  return { ...highestVersions([hosted(), taskVersions(taskIds)]), ...inherited }
}

/**
 * Returns the pins that apply to a child. `pins.workflow` comes from the process that built the parent's graph, and
 * `atStart` from the parent's host. If they disagree about the child's workflow, the two had different code, as in a
 * rolling deploy. `atStart` then says nothing about the code that builds the child, and is dropped.
 */
export function applicablePins(workflow: string, pins: VersionPins): VersionPins {
  const hostedVersion = pins.atStart?.[workflowKey(workflow)]
  const isOtherCode = pins.workflow !== undefined && hostedVersion !== undefined && hostedVersion !== pins.workflow
  return isOtherCode ? { ...pins, atStart: undefined } : pins
}

/** @throws RejectedError `VERSION_CHANGED` if a child's graph does not use the versions that its parent requires. */
export function expectPinnedVersions(steps: readonly StepSpec[], pins: VersionPins, hosted: () => Versions): void {
  for (const [key, version] of Object.entries(versionsIn(steps))) {
    const atStart = pins.atStart?.[key]
    if (atStart === undefined || version === atStart) continue
    // A higher version than the pinned one always means new code. A lower one may be deliberate, because a workflow can
    // keep using an old task. It means a rollback only if the pinned version is no longer hosted.
    const newest = hosted()[key]
    const isRolledBack = newest !== undefined && newest < atStart
    if (version > atStart || isRolledBack)
      throw versionChanged(`it would use version ${version} of the ${key}, not ${atStart}`)
  }
}

export function versionChanged(problem: string): RejectedError {
  return new RejectedError('VERSION_CHANGED', problem)
}

function highestVersions(all: readonly Versions[]): Versions {
  const highest: Record<string, number> = {}
  for (const versions of all) {
    for (const [key, version] of Object.entries(versions)) highest[key] = Math.max(highest[key] ?? 0, version)
  }
  return highest
}
