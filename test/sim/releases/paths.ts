/**
 * Every path by which a value enters a run, or a typed result leaves it. The list follows the commands of a run (`runCommands`) and their senders,
 * and the methods of a function's `ctx` and of a graph's builder.
 */
import { INLINE_INPUT_BYTES_MAX } from '../../../src/app/model/workflow/rows/large-values.js'
import { TARGETS, type Target } from './code.js'
import type { Sender } from './sender.js'

export interface Path {
  /** The kinds of workflow that it can lead to. */
  readonly targets: readonly Target[]
  /** Set if the path's start has no input, so that only its result shows where it has arrived. */
  readonly lacksInput?: true
  /** Sends the sender's value, and does whatever else its run needs to finish. */
  take(sender: Sender): Promise<unknown>
}

const FUNCTION = ['subscription'] as const
const WITH_SIGNALS = ['subscription', 'invoice'] as const
const LARGE = { padding: 'x'.repeat(INLINE_INPUT_BYTES_MAX + 1) }

const toAny = (take: Path['take']): Path => ({ targets: TARGETS, take })

/** Starts a run that waits for a message, and lets `send` send it after a while. */
const message = (targets: readonly Target[], send: Path['take']): Path => ({
  targets,
  async take(sender) {
    await sender.startReceiver('note')
    await send(sender)
    if (sender.target === 'invoice') await sender.close()
  },
})

/** These are taken both with and without an input. */
const STARTS: Readonly<Record<string, Path>> = {
  'a start with a definition': toAny((sender) => sender.start()),
  'an invocation': toAny((sender) => sender.invoke()),
  'a start by name': toAny(async (sender) => {
    await sender.startByName()
    await sender.waitForStatus('completed')
    await sender.countVersionChanges()
  }),
  'a start over HTTP': toAny((sender) => sender.startOverHttp()),
  'a start by an entity': toAny(async (sender) => {
    await sender.askDesk('send', 'start')
    await sender.waitForStatus('completed')
  }),
  'a start that replaces a run': toAny(async (sender) => {
    await sender.startReceiver(undefined)
    await sender.waitForStatus('completed')
    await sender.start({}, { reuseId: 'ifEnded' })
  }),

  'a child of a function': toAny((sender) => sender.askWorkflow('relay', 'child')),
  'a map of a function': toAny((sender) => sender.askWorkflow('relay', 'map')),
  'a child of a graph': toAny((sender) => sender.askWorkflow('fanout', 'child')),
  'a map of a graph': toAny((sender) => sender.askWorkflow('fanout', 'map')),
  'a fn as a task': { targets: ['charge'], take: (sender) => sender.askWorkflow('relay', 'task') },
  'a refused child of a function': toAny((sender) => sender.retryRefusedChild('relay')),
  'a refused child of a graph': toAny((sender) => sender.retryRefusedChild('fanout')),

  'a successor': {
    targets: FUNCTION,
    async take(sender) {
      await sender.startReceiver('close')
      await sender.startSuccessor()
    },
  },
  'a retry of a failed run': toAny(async (sender) => {
    await sender.startFailingRun()
    await sender.repairAndRetry()
  }),
}

const STARTS_WITHOUT_INPUT = Object.entries(STARTS).map(
  ([name, path]) => [`${name}, without an input`, { ...path, lacksInput: true }] as const,
)

export const PATHS: Readonly<Record<string, Path>> = {
  ...STARTS,
  ...Object.fromEntries(STARTS_WITHOUT_INPUT),
  'a start with a large input': toAny((sender) => sender.start({ ...LARGE, months: 2 })),
  'a start by a consumer': toAny((sender) => sender.askDesk('delegate', 'start')),
  'a start by a function': toAny((sender) => sender.askWorkflow('relay', 'start')),
  'a start by a schedule': toAny((sender) => sender.triggerSchedule()),
  'a child that compensates': toAny((sender) => sender.askWorkflow('relay', 'compensation')),

  'a signal': message(WITH_SIGNALS, (sender) => sender.signal()),
  'a signal over HTTP': message(WITH_SIGNALS, (sender) => sender.post('signals/note')),
  'a signal by an entity': message(FUNCTION, (sender) => sender.askDesk('send', 'signal')),
  'a signal by a consumer': message(FUNCTION, (sender) => sender.askDesk('delegate', 'signal')),
  'a signal by a function': message(FUNCTION, (sender) => sender.askWorkflow('relay', 'signal')),
  'a signal whose start joins a run': message(FUNCTION, (sender) => sender.startWithSignal()),
  'a signal with the start of its run': { targets: FUNCTION, take: (sender) => sender.startWithSignal() },
  'an update': message(FUNCTION, (sender) => sender.update()),
  'an update over HTTP': message(FUNCTION, (sender) => sender.post('updates/change')),
  'an override': message(['invoice'], (sender) => sender.override()),

  'a restart of a terminated run': {
    targets: FUNCTION,
    async take(sender) {
      await sender.start({ awaits: 'close', months: 2 })
      await sender.pause()
      await sender.persist(() => sender.run.terminate(), ['FINISHED'])
      await sender.waitForStatus('terminated')
      await sender.restart()
      await sender.close()
    },
  },
  'a restart of a round': {
    targets: FUNCTION,
    async take(sender) {
      await sender.start({ awaits: 'close', months: 3 })
      await sender.pause()
      await sender.restart()
      await sender.close()
    },
  },
  'continueAsNew after each month': { targets: FUNCTION, take: (sender) => sender.start({ months: 4 }) },
}

/**
 * These are also taken while the newest version is broken. Their runs cannot take a first turn. Only the one by name and without
 * an input may begin on the lower version after a rollback, and the others must wait for the fix.
 */
export const PATHS_TO_BROKEN_VERSION = [
  'a start with a definition',
  'a start by name',
  'a child of a function',
].flatMap((name) => [name, `${name}, without an input`])
