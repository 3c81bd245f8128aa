/** How a command has ended at its client: with a reply, with an error that says it has not run, or neither. */
export type CommandEnd = 'replied' | 'failed' | 'unknown'

export interface IssuedCommand {
  /** Unique among all commands. The entity appends it to a list. */
  readonly id: string
  readonly client: string
  end: CommandEnd
}

/** Records how a command ends. The result never rejects. */
export function recordEnd(command: IssuedCommand, reply: Promise<unknown>): Promise<void> {
  const ended = reply.then(
    (): CommandEnd => 'replied',
    (error: { mayHaveBeenApplied: boolean }): CommandEnd => (error.mayHaveBeenApplied ? 'unknown' : 'failed'),
  )
  return ended.then((end) => {
    command.end = end
  })
}

/**
 * Compares the commands that clients have issued to one entity, in that order, with those that it has applied. Each must
 * have run at most once, as its end says, and in its client's order unless its outcome is unknown.
 */
export function checkCommandOrder(issued: readonly IssuedCommand[], applied: readonly string[]): string[] {
  const problems: string[] = []
  const positions = new Map<string, number>()
  const known = new Set(issued.map(({ id }) => id))
  for (const [position, id] of applied.entries()) {
    if (positions.has(id)) problems.push(`${id} ran twice`)
    if (!known.has(id)) problems.push(`${id} ran, but was never issued`)
    positions.set(id, position)
  }
  const latest = new Map<string, string>()
  for (const { id, client, end } of issued) {
    const position = positions.get(id)
    if (end === 'failed' && position !== undefined) problems.push(`${id} ran, although it has failed`)
    if (end === 'replied' && position === undefined) problems.push(`${id} got a reply, but did not run`)
    if (end !== 'replied' || position === undefined) continue
    const previous = latest.get(client)
    if (previous !== undefined && positions.get(previous)! > position) problems.push(`${id} ran before ${previous}`)
    latest.set(client, id)
  }
  return problems
}
