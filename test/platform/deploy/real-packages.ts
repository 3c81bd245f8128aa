/** Popular packages that read their own files, load code by name, or have native code. Each app exports `run`. */
interface RealPackage {
  readonly install: readonly string[]
  readonly imports: string
  /** The body of an async function. `input` is the port of a server that refuses every login to PostgreSQL. */
  readonly body: string
  readonly files?: Readonly<Record<string, string>>
  readonly expected: unknown
}

export const REAL_PACKAGES: Readonly<Record<string, RealPackage>> = {
  knex: {
    install: ['knex@3.3.0', 'pg@8.23.1'],
    imports: "import knex from 'knex'",
    body: `const db = knex({ client: 'postgresql', connection: { host: '127.0.0.1', port: input, user: 'ada' } })
      return db('users').select().catch((error) => error.message).finally(() => db.destroy())`,
    expected: 'no login here',
  },
  pino: {
    install: ['pino@10.4.0', 'pino-pretty@13.2.0'],
    imports: "import { once } from 'node:events'\nimport { readFileSync } from 'node:fs'\nimport pino from 'pino'",
    body: `const options = { destination: 'pino.txt', colorize: false, ignore: 'time,pid,hostname' }
      const transport = pino.transport({ target: 'pino-pretty', options })
      await once(transport, 'ready')
      pino(transport).info('hello')
      const closed = once(transport, 'close')
      transport.end()
      await closed
      return readFileSync('pino.txt', 'utf8')`,
    expected: 'INFO: hello\n',
  },
  sharp: {
    install: ['sharp@0.35.6'],
    imports: "import sharp from 'sharp'",
    files: { 'logo.svg': '<svg xmlns="http://www.w3.org/2000/svg" width="40" height="20"/>' },
    body: `const png = await sharp(__dirname + '/logo.svg').resize(10).png().toBuffer()
      const { format, width, height } = await sharp(png).metadata()
      return [format, width, height]`,
    expected: ['png', 10, 5],
  },
  tiktoken: {
    install: ['tiktoken@1.0.22'],
    imports: "import { get_encoding } from 'tiktoken'",
    body: "return [...get_encoding('gpt2').encode('hello world')]",
    expected: [31373, 995],
  },
  pdfkit: {
    install: ['pdfkit@0.21.0'],
    imports: "import { text } from 'node:stream/consumers'\nimport PDFDocument from 'pdfkit'",
    body: `const pdf = new PDFDocument()
      pdf.font('Times-Roman').text('hello').end()
      return /BaseFont \\/(Times\\S+)/.exec(await text(pdf))[1]`,
    expected: 'Times-Roman',
  },
  bcrypt: {
    install: ['bcrypt@6.0.0'],
    imports: "import * as bcrypt from 'bcrypt'",
    body: "const hash = await bcrypt.hash('a', 4)\nreturn [await bcrypt.compare('a', hash), await bcrypt.compare('b', hash)]",
    expected: [true, false],
  },
  esbuild: {
    install: ['esbuild@0.28.2'],
    imports: "import { transform } from 'esbuild'",
    body: "return (await transform('let a: number = 1', { loader: 'ts' })).code",
    expected: 'let a = 1;\n',
  },
  'sql.js': {
    install: ['sql.js@1.17.0'],
    imports: "import init from 'sql.js'",
    body: "const { Database } = await init()\nreturn new Database().exec('select 6 * 7')[0].values",
    expected: [[42]],
  },
  canvas: {
    install: ['@napi-rs/canvas@1.2.1'],
    imports: "import { createCanvas } from '@napi-rs/canvas'",
    body: `const context = createCanvas(2, 2).getContext('2d')
      context.fillStyle = 'teal'
      context.fillRect(0, 0, 2, 2)
      return [...context.getImageData(0, 0, 1, 1).data]`,
    expected: [0, 128, 128, 255],
  },
  piscina: {
    install: ['piscina@5.4.0'],
    imports: "import { Piscina } from 'piscina'",
    files: { 'worker.mjs': 'export default (n) => 2 * n' },
    body: `const pool = new Piscina({ filename: new URL('./worker.mjs', import.meta.url).href, maxThreads: 1 })
      return pool.run(21).finally(() => pool.destroy())`,
    expected: 42,
  },
  ejs: {
    install: ['express@5.3.0', 'ejs@7.0.2'],
    imports: "import { promisify } from 'node:util'\nimport express from 'express'",
    files: { 'views/page.ejs': 'hello <%= name %>' },
    body: "const app = express()\nreturn promisify(app.render.bind(app))('page.ejs', { name: 'Ada' })",
    expected: 'hello Ada',
  },
  jsdom: {
    install: ['jsdom@26.1.0'],
    imports: "import { JSDOM } from 'jsdom'",
    body: `const { window } = new JSDOM('<li>hello</li>')
      return window.getComputedStyle(window.document.querySelector('li')).display`,
    expected: 'list-item',
  },
  sequelize: {
    install: ['sequelize@6.37.8', 'pg@8.23.1'],
    imports: "import { Sequelize } from 'sequelize'",
    body: `const db = new Sequelize('postgres://ada@127.0.0.1:' + input + '/shop', { logging: false })
      return db.authenticate().catch((error) => error.message)`,
    expected: 'no login here',
  },
  libsql: {
    install: ['@libsql/client@0.18.0'],
    imports: "import { createClient } from '@libsql/client'",
    body: "return (await createClient({ url: ':memory:' }).execute('select 6 * 7 as n')).rows[0].n",
    expected: 42,
  },
  shiki: {
    install: ['shiki@4.8.2'],
    imports: "import { codeToTokens } from 'shiki'",
    body: `const { tokens } = await codeToTokens('{"a":1}', { lang: 'json', theme: 'nord' })
      return tokens[0].map(({ content }) => content)`,
    expected: ['{', '"', 'a', '"', ':', '1', '}'],
  },
}
