import { lastError } from './ends.js'
import { type NodeProcess, runCli } from './processes.js'

const COMMAND = /holdfast (node rejoin[^"'`\\]*)/
/** No other node was up to tell the node its id; at the next start it asks again. */
const INCOMPLETE = /--node ID/

/** What a node printed before it ended. */
export interface LastMessage {
  readonly said: string
  /** The complete command in the refusal; null: nothing was refused, or there is no command. */
  readonly command: string | null
  /** There is a command, but the node's id in it is unknown yet. */
  readonly isIncomplete: boolean
}

/** For a node that is down: the message of the last error in its log. */
export async function lastMessage(node: NodeProcess): Promise<LastMessage> {
  const lines = await node.lastLines(20)
  const said = `${JSON.stringify(node.ended)}: ${lastError(lines) ?? lines.at(-1) ?? 'nothing'}`
  const isIncomplete = INCOMPLETE.test(said)
  // A node that was killed did not refuse to start.
  const named = node.ended?.signal === null && !isIncomplete ? COMMAND.exec(said)?.[1] : undefined
  return { said, command: named?.trim().replace(/[.,;]$/, '') ?? null, isIncomplete }
}

/** Runs the command from a refusal. */
export async function runRepairCommand(command: string): Promise<void> {
  await runCli(command.split(/\s+/))
}
