/**
 * A host's id must never be reused, because claims and running tasks are tied to it. The name that a runner gives its
 * host can recur, for example after a restore. So the id is that name with a random suffix, which users are not shown.
 */
const SEPARATOR = '~'

export function newHostId(name: string | undefined, randomText: string): string {
  return name === undefined ? `h-${randomText}` : name + SEPARATOR + randomText
}

/** Returns the name that the host also has in logs, metrics and the status of its app. */
export function hostLabel(id: string): string {
  return id.split(SEPARATOR, 1)[0]!
}
