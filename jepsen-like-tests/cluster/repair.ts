import { lastError } from './exits.js'
import { type NodeProcess, runCli } from './processes.js'

const REPAIR_COMMAND = /holdfast (node rejoin[^"'`\\]*)/
/** The node prints this placeholder if no peer was up to tell it its id. It asks again at the next start. */
const NODE_ID_PLACEHOLDER = /--node ID/

/** Why a node exited, and the repair command that it suggested. */
export interface ExitDiagnosis {
  readonly message: string
  /** The arguments of the suggested `holdfast` command, or null if the node suggested none that can be run. */
  readonly command: string | null
  /** Whether the suggested command lacks the node's id. */
  readonly isIncomplete: boolean
}

/** Reads the last error from the log of a node that is down. */
export async function diagnoseExit(node: NodeProcess): Promise<ExitDiagnosis> {
  const lines = await node.lastLines(20)
  const message = `${JSON.stringify(node.exitStatus)}: ${lastError(lines) ?? lines.at(-1) ?? 'nothing'}`
  const isIncomplete = NODE_ID_PLACEHOLDER.test(message)
  // Only a failed startup suggests a command, and it ends with an exit code rather than a signal.
  const suggested = node.exitStatus?.signal === null && !isIncomplete ? REPAIR_COMMAND.exec(message)?.[1] : undefined
  return { message, command: suggested?.trim().replace(/[.,;]$/, '') ?? null, isIncomplete }
}

/** Runs the command that a node suggested, as an operator would. */
export async function runRepairCommand(command: string): Promise<void> {
  await runCli(command.split(/\s+/))
}
