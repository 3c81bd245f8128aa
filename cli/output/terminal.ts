import { once } from 'node:events'
import { errorCatalogue } from '../../src/common/base/errors.js'
import { printable } from './printable.js'

/** The exit code if the result cannot be printed. After a write, that leaves the caller with an unknown outcome. */
const EXIT_OUTPUT_FAILED = errorCatalogue.OUTCOME_UNKNOWN.exit

/** Input and output of a command. Tests pass their own. */
export interface Terminal {
  /** Writes to standard output. Resolves when the stream can accept more. */
  write(output: string | Uint8Array): Promise<void>
  /** Writes to standard error: messages that are not the result. */
  note(text: string): void
  /** Whether standard output is a terminal. */
  readonly outputIsTty: boolean
  /** Whether standard error is a terminal, so that progress can be shown. */
  readonly stderrIsTty: boolean
  readonly env: Readonly<Record<string, string | undefined>>
  readonly input: AsyncIterable<Uint8Array>
  /** Whether standard input is a terminal. */
  readonly inputIsTty: boolean
}

/** The standard streams and environment of this process. */
export function processTerminal(): Terminal {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // The reader closed the pipe early, as in `holdfast export | head`: not an error.
    if (error.code === 'EPIPE') process.exit(0)
    process.stderr.write(`error: the result can't be written: ${error.message}\n`)
    process.exit(EXIT_OUTPUT_FAILED)
  })
  return {
    async write(output) {
      if (!process.stdout.write(output)) await once(process.stdout, 'drain')
    },
    note(text) {
      process.stderr.write(text)
    },
    outputIsTty: process.stdout.isTTY === true,
    stderrIsTty: process.stderr.isTTY === true,
    env: process.env,
    input: process.stdin,
    inputIsTty: process.stdin.isTTY === true,
  }
}

/**
 * Escapes the control characters in all text for people, other than tabs and line ends. Much of that text quotes rows
 * and errors from less trusted users, who could otherwise rewrite the screen or set the clipboard. Bytes, and results
 * that go to a file or pipe, stay exact.
 */
export function withEscapedControls(terminal: Terminal): Terminal {
  const escaped = (text: string) => text.replace(/(?!\t|\r?\n)\p{Cc}/gu, printable)
  return {
    ...terminal,
    write: (output) => terminal.write(typeof output === 'string' && terminal.outputIsTty ? escaped(output) : output),
    note: (text) => terminal.note(escaped(text)),
  }
}

export async function writeLine(terminal: Terminal, text: string): Promise<void> {
  await terminal.write(`${text}\n`)
}

export async function writeJson(terminal: Terminal, value: unknown): Promise<void> {
  await writeLine(terminal, JSON.stringify(value, null, terminal.outputIsTty ? 2 : undefined))
}

/** Standard input. If it is a terminal, a message says that the command waits for input. */
export function inputOf(terminal: Terminal): AsyncIterable<Uint8Array> {
  if (terminal.inputIsTty) terminal.note('reading standard input; Ctrl-D ends it\n')
  return terminal.input
}

export interface OutputOptions {
  readonly json?: true | undefined
}

/** Prints the result of a command: `value` with --json, and `text` otherwise. */
export function writeResult(terminal: Terminal, { json }: OutputOptions, value: unknown, text: string): Promise<void> {
  return json ? writeJson(terminal, value) : writeLine(terminal, text.trimEnd())
}
