import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Project } from '../projects.js'
import { Site } from './site.js'
import { TARBALLS } from './tarballs.js'

const PROXY = "server: { proxy: { '/-/socket': { target: process.env.HOLDFAST_URL, ws: true } } },"

const FILES = {
  'backend/app.ts': `
import { defineApp, expose } from 'holdfast/app'
import { Counter } from './counter'
export { Counter }
export default defineApp({ authenticate: () => null, expose: [expose(Counter, { views: ['count'], authorize: 'everybody' })] })`,

  'src/lib/index.ts': `
import { connect } from 'holdfast/browser'
import type config from '../../backend/app'
export const counter = connect<typeof config>('/').entity('counter', 'a')`,

  'src/routes/+page.server.ts': `
import { preloadView } from 'holdfast/browser'
import { counter } from '$lib'
export const load = ({ request: { headers } }) => preloadView(counter, 'count', { url: process.env.HOLDFAST_URL!, headers })`,

  'src/routes/+page.svelte': `
<script lang="ts">
  import { counter } from '$lib'
  let { data } = $props()
  let count = $derived(data.value)
  $effect(() => counter.watch('count', (value) => (count = value)))
</script>
<h1>{count}</h1>`,

  'src/routes/add/+server.ts': `
import { connect } from 'holdfast'
import { createApp } from 'holdfast/app'
import { Counter } from '../../../backend/counter'
export async function POST() {
  const app = await createApp(await connect(), { name: process.env.HOLDFAST_APP! })
  return Response.json(await app.entity(Counter, 'a').add(2))
}`,
}

/** Adds a counter to a project from SvelteKit's own generator. */
export function svelteKitSuite(): void {
  let project: Project

  beforeAll(async () => {
    project = new Project()
    await project.run(`npx --yes sv@0.17 create my-app --template minimal --types ts --no-add-ons --no-install </dev/null
      cd my-app; npm install ${TARBALLS.sdk} ${TARBALLS.server} zod; npm run prepare`)
    for (const [name, text] of Object.entries(FILES)) project.write(`my-app/${name}`, text)
    project.copy('docs/snippets/entities/counter.ts', 'my-app/backend/counter.ts')
    const config = readFileSync(join(project.path, 'my-app/vite.config.ts'), 'utf8')
    project.write('my-app/vite.config.ts', config.replace('plugins:', `${PROXY} plugins:`))
  })
  afterAll(() => project.remove())

  it.each(['vite dev', 'vite build && vite preview'])('renders a view and keeps it live under %s', async (command) => {
    const site = new Site()
    onTestFinished(() => site.stop())
    await site.start(
      project,
      `npx holdfast dev backend/app.ts --run '${command} --host 127.0.0.1 --port $PORT'`,
      /Local:/,
    )
    const page = await site.visit()
    await page.request.post('/add')
    expect(await (await page.request.get('/')).text(), site.output).toContain('<h1>2</h1>')
    await page.getByRole('heading', { name: '2' }).waitFor()
    expect(site.pageErrors).toEqual([])
  })
}
