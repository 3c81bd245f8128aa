/**
 * Keeps the children of a run on the code that the run started with (decision 0081).
 *
 * A child's graph is built when the child starts, possibly many deploys after its parent's. The parent therefore names
 * the version of the child's workflow, and hosts can list several. If the graph uses another version of a task or
 * workflow nevertheless, the child is refused. Substituting the old task would be wrong too, because the new workflow
 * function passes it the new task's arguments.
 */
import { RejectedError } from '../../entity/outcome.js'
import { hasChildren, type NodeSpec } from './graph.js'

/** The code with which a child is refused. Its parent waits, and tries again. */
export const VERSION_CHANGED = 'VERSION_CHANGED'

/** The highest version of each task and workflow in some set, under keys such as `task charge`. */
export type Versions = Readonly<Record<string, number>>

/** What a parent requires of a child. */
export interface VersionPins {
  /** The version of the child's workflow. */
  readonly workflow?: number | undefined
  /** See `RunState.versions`. */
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
function versionsIn(nodes: readonly NodeSpec[]): Versions {
  const taskIds = nodes.filter(({ type }) => type === 'task').map(({ target }) => target)
  const workflows = nodes.flatMap(({ target, version }) => (version ? [{ [workflowKey(target)]: version }] : []))
  return highestVersions([taskVersions(taskIds), ...workflows])
}

/** Returns the versions that a new run passes on to its children, or undefined if it can have none. */
export function versionsToPin(
  nodes: readonly NodeSpec[],
  hosted: () => Versions,
  inherited?: Versions,
): Versions | undefined {
  if (!nodes.some(hasChildren)) return undefined
  const taskIds = nodes.filter(({ type }) => type === 'task').map(({ target }) => target)
  return { ...highestVersions([hosted(), taskVersions(taskIds)]), ...inherited }
}

/**
 * Drops the versions of a parent's host if that host had other code than the process that built the parent's graph, as
 * happens in a rolling deploy. They then say nothing about the child's function.
 */
export function applicablePins(workflow: string, pins: VersionPins): VersionPins {
  const hostedVersion = pins.atStart?.[workflowKey(workflow)]
  const isOtherCode = pins.workflow !== undefined && hostedVersion !== undefined && hostedVersion !== pins.workflow
  return isOtherCode ? { ...pins, atStart: undefined } : pins
}

/** @throws RejectedError `VERSION_CHANGED` if a child's graph does not use the versions that its parent requires. */
export function expectPinnedVersions(nodes: readonly NodeSpec[], pins: VersionPins, hosted: () => Versions): void {
  for (const [key, version] of Object.entries(versionsIn(nodes))) {
    const atStart = pins.atStart?.[key]
    if (atStart === undefined || version === atStart) continue
    // A workflow may keep using an older version than the newest one. That is a rollback only if the newest is gone.
    const newest = hosted()[key]
    const isRolledBack = newest !== undefined && newest < atStart
    if (version > atStart || isRolledBack)
      throw versionChanged(`it would use version ${version} of the ${key}, not ${atStart}`)
  }
}

export function versionChanged(problem: string): RejectedError {
  return new RejectedError(VERSION_CHANGED, problem)
}

function highestVersions(all: readonly Versions[]): Versions {
  const highest: Record<string, number> = {}
  for (const versions of all) {
    for (const [key, version] of Object.entries(versions)) highest[key] = Math.max(highest[key] ?? 0, version)
  }
  return highest
}
