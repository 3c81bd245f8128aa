// What the subprocesses of the isolated task import. Their cells need only the first release of the code.
import { setTimeout as sleep } from 'node:timers/promises'
import { createCode } from '../misbehaviours.js'
import { defineIsolatedStep } from '../places/workflow.js'

export const step = defineIsolatedStep(createCode({ isAsync: true, release: 'first', sleep, log: console.error }))
