import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { withFrontend } from '../../cli/dev/frontend.js'
import { ProjectFolder } from '../support/project-folder.js'

let folder: ProjectFolder
let logFile: string
const readLog = () => readFileSync(logFile, 'utf8')

beforeEach(() => {
  folder = new ProjectFolder()
  logFile = folder.write('log', '')
})
afterEach(() => folder.remove())

/** Deploys twice, and serves until it is stopped. */
function dev(command: string, stop = new AbortController().signal): Promise<void> {
  return withFrontend({ command, env: { ...process.env, LOG: logFile }, stop }, (until, startFrontend) => {
    startFrontend()
    startFrontend()
    return once(until, 'abort')
  })
}

it('runs the command once, and ends with it', async () => {
  await dev('echo started >>$LOG')
  expect(readLog()).toBe('started\n')
})

it('fails if the command does', async () => {
  await expect(dev('exit 7')).rejects.toThrow('`exit 7` ended with the exit code 7')
})

it.each([
  ['lets the command clean up', 'sleep 0.1; echo stopped >>$LOG; exit', 'started\nstopped\n'],
  ['ends a command that ignores it', '', 'started\n'],
])('a stop %s', async (_, onTerm, expected) => {
  const script = folder.write('server.sh', `trap '${onTerm}' TERM; sleep 600 & echo started >>$LOG; wait`)
  const stop = new AbortController()
  const running = dev(`sh ${script}`, stop.signal)
  await expect.poll(readLog).toBe('started\n')
  stop.abort()
  await running
  expect(readLog()).toBe(expected)
})
