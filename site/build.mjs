// Builds the documentation site. `npm run docs` runs this, after installing the packages of this folder.
//
// The pages must also read well on GitHub, so VitePress runs on a staged copy, and there is no live reload. Every file
// that a page links to becomes a page, so the site needs no link to the repository. A missing page or anchor, or a
// resource on another server, fails the build. That is too slow for `.ci/run`, so the site's own workflow builds it.
import { once } from 'node:events'
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { Command } from 'commander'
import express from 'express'
import { build } from 'vitepress'
import { stageApi } from './lib/api.mjs'
import { findProblems } from './lib/check.mjs'
import { readContents, sidebarOf } from './lib/contents.mjs'
import { writeMarkdown } from './lib/llms.mjs'
import { stagePages } from './lib/pages.mjs'
import { OUTPUT, PAGES, ROOT, readText, SETTINGS, SITE } from './lib/paths.mjs'

const DESCRIPTION =
  'Holdfast is the state layer for stateful services in TypeScript: a replicated key-value store, entities, durable ' +
  'workflows and serverless deploys in one system.'

async function buildSite(base) {
  rmSync(dirname(PAGES), { recursive: true, force: true })
  const sourcePages = stagePages()
  const contents = readContents()
  const sidebar = { '/': sidebarOf(contents), ...(await stageApi()) }
  const { version } = JSON.parse(readText(ROOT, 'package.json'))
  writeFileSync(SETTINGS, JSON.stringify({ base, description: DESCRIPTION, version, sidebar, sourcePages }))
  await build(SITE)
  cpSync(join(SITE, 'logo.svg'), join(OUTPUT, 'logo.svg'))
  writeMarkdown({ contents, base, description: DESCRIPTION })
  const problems = findProblems({ folder: OUTPUT, base })
  if (problems.length > 0) throw new Error(`dead links:\n${problems.join('\n')}`)
  console.log(`The site is in ${OUTPUT}`)
}

/** Serves the files as a static host would. The preview server of VitePress would listen on every network interface. */
async function serve({ base, port }) {
  const app = express()
  app.use(base, express.static(OUTPUT))
  app.use((_request, response) => response.status(404).sendFile('404.html', { root: OUTPUT }))
  const server = app.listen(port, '127.0.0.1')
  await once(server, 'listening')
  console.log(`Serving it at http://127.0.0.1:${server.address().port}${base}`)
}

const options = new Command('npm run docs --')
  .description('build the documentation site in site/dist')
  .option('--base <path>', 'the path under which the site will be published', '/')
  .option('--serve', 'then serve it on this machine')
  .option('--port <number>', 'the port for --serve, or 0 for any free one', Number, 4173)
  .parse()
  .opts()

const base = posix.join('/', options.base, '/')
await buildSite(base)
if (options.serve) await serve({ base, port: options.port })
