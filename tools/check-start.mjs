// Checks that `npm start` does what the README says, in the current folder: it starts a cluster that stores a value and
// has a console, and Ctrl-C stops all of it. .ci/readme runs this. Needs only Node and npm.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'

/** This only catches a hang. The first start also installs the packages and builds. */
const TIMEOUT_MS = 900_000

// With a process group of its own, the command can be signalled as a terminal does it.
const start = spawn('npm', ['start'], { detached: true, stdio: ['ignore', 'pipe', 'inherit'] })
const closed = once(start, 'close')
process.on('exit', () => signalGroup('SIGKILL'))
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
setTimeout(() => assert.fail(`the check of npm start has not ended after ${TIMEOUT_MS} ms`), TIMEOUT_MS).unref()

const greeting = await readGreeting()
// The ports are taken from the greeting, so that another cluster on this machine cannot answer instead.
const consoleUrl = /^Console: (\S+)/m.exec(greeting)[1]
const endpoint = / get greeting -e (\S+)/.exec(greeting)?.[1] ?? '127.0.0.1:7400'
const metricsUrls = greeting.match(/http:\S+\/metrics/g)

holdfast('put', 'greeting', 'hello')
assert.match(holdfast('get', 'greeting'), /hello/)
for (const url of [consoleUrl, ...metricsUrls]) assert.equal((await fetch(url)).status, 200, `${url} has failed`)

signalGroup('SIGINT')
const [code, signal] = await closed
// npm may pass the signal on to itself, after the command has ended.
assert.ok(code === 0 || signal === 'SIGINT', `after Ctrl-C, npm start has ended with ${code ?? signal}`)
for (const url of [consoleUrl, ...metricsUrls]) await assert.rejects(fetch(url), `${url} still answers after Ctrl-C`)
console.log('npm start has served a put, a get and the console, and has stopped')

/** Resolves to the output of `npm start`, once that says that the cluster is ready. */
function readGreeting() {
  return new Promise((resolve, reject) => {
    let output = ''
    start.stdout.on('data', (chunk) => {
      process.stdout.write(chunk)
      output += chunk
      if (output.includes('Ctrl-C stops')) resolve(output)
    })
    closed.then(([code]) => reject(new Error(`npm start has ended with ${code} before its cluster was ready`)), reject)
  })
}

function holdfast(...args) {
  return execFileSync(process.execPath, ['dist/holdfast/main.js', ...args, '-e', endpoint], { encoding: 'utf8' })
}

function signalGroup(signal) {
  try {
    process.kill(-start.pid, signal)
  } catch {
    // The group has ended already.
  }
}
