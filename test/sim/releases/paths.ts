/**
 * Every path by which a value enters a run. The list follows the commands of a run (`runCommands`) and their senders,
 * and the methods of a function's `ctx` and of a graph's builder.
 */
import { INLINE_INPUT_BYTES_MAX } from '../../../src/app/model/workflow/rows/large-values.js'
import { TARGETS, type Target } from './code.js'
import type { Sender } from './sender.js'

export interface Path {
  /** The kinds of workflow that it can lead to. */
  readonly targets: readonly Target[]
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

export const PATHS: Readonly<Record<string, Path>> = {
  'a start with a definition': toAny((sender) => sender.start()),
  'a start by name': toAny((sender) => sender.startByName()),
  'a start with a large input': toAny((sender) => sender.start({ ...LARGE, months: 2 })),
  'a start over HTTP': toAny((sender) => sender.startOverHttp()),
  'a start by an entity': toAny((sender) => sender.askDesk('send', 'start')),
  'a start by a consumer': toAny((sender) => sender.askDesk('delegate', 'start')),
  'a start by a function': toAny((sender) => sender.askWorkflow('relay', 'start')),
  'a start by a schedule': toAny((sender) => sender.triggerSchedule()),
  'a start that replaces a run': toAny(async (sender) => {
    await sender.startReceiver(undefined)
    await sender.waitForStatus('completed')
    await sender.start({}, { reuseId: 'ifEnded' })
  }),

  'a child of a function': toAny((sender) => sender.askWorkflow('relay', 'child')),
  'a map of a function': toAny((sender) => sender.askWorkflow('relay', 'map')),
  'a child that compensates': toAny((sender) => sender.askWorkflow('relay', 'compensation')),
  'a child of a graph': toAny((sender) => sender.askWorkflow('fanout', 'child')),
  'a map of a graph': toAny((sender) => sender.askWorkflow('fanout', 'map')),
  'a fn as a task': { targets: ['charge'], take: (sender) => sender.askWorkflow('relay', 'task') },

  'a signal': message(WITH_SIGNALS, (sender) => sender.signal()),
  'a signal over HTTP': message(WITH_SIGNALS, (sender) => sender.post('signals/note')),
  'a signal by an entity': message(FUNCTION, (sender) => sender.askDesk('send', 'signal')),
  'a signal by a consumer': message(FUNCTION, (sender) => sender.askDesk('delegate', 'signal')),
  'a signal by a function': message(FUNCTION, (sender) => sender.askWorkflow('relay', 'signal')),
  'a signal whose start joins a run': message(FUNCTION, (sender) => sender.startWithSignal('never')),
  'a signal with the start of its run': { targets: FUNCTION, take: (sender) => sender.startWithSignal('never') },
  'an update': message(FUNCTION, (sender) => sender.update()),
  'an update over HTTP': message(FUNCTION, (sender) => sender.post('updates/change')),
  'an override': message(['invoice'], (sender) => sender.override()),

  'a successor': {
    targets: FUNCTION,
    async take(sender) {
      await sender.startReceiver('close')
      await sender.startWithSignal('ifEnded')
      await sender.pause()
      await sender.close()
    },
  },
  'a retry of a failed run': toAny(async (sender) => {
    await sender.start({ isBroken: true, months: 2 })
    await sender.waitForStatus('failed')
    await sender.repairAndRetry()
  }),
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
