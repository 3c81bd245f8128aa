// Runs an example on a temporary three-node cluster: npm run demo -- counter | cart | sessions
import { readFileSync } from 'node:fs'
import { startLocalCluster } from 'holdfast-server/testing'

const [name = '', ...extraArgs] = process.argv.slice(2)
const example = new URL(`./${name}.js`, import.meta.url)
// The comment at the top of each example describes its HTTP interface.
const [description = ''] = /^(?:\/\/ .*\n)+/.exec(readFileSync(example, 'utf8')) ?? []
console.log(description.replaceAll(/^\/\/ /gm, '').trimEnd())
if (extraArgs.length === 0) {
  const cluster = await startLocalCluster({ nodes: 3 })
  process.env.HOLDFAST_ENDPOINTS = cluster.endpoints.join()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => void cluster.stop())
  await import(example.href)
}
