import { beforeEach, describe, expect, it, vi } from 'vitest'
import { settingNames, variableOf } from '../../cli/node/start-config.js'
import { stopWithTimeout } from '../../cli/node/stop.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { CliHarness } from './harness.js'

let cli = new CliHarness()
beforeEach(() => {
  cli = new CliHarness()
})

describe('help', () => {
  it('start lists every setting with its names in the file, in the environment and as a flag', async () => {
    const { out } = await cli.run(['start', '--help'])
    for (const name of settingNames) {
      expect(out).toMatch(new RegExp(`^  --${name}\\b`, 'm'))
      expect(out).toMatch(new RegExp(`^  ${name} +${variableOf(name)} +--${name}$`, 'm'))
    }
  })

  it('is printed if there is no command, as a usage error', async () => {
    const { exit, err } = await cli.run([])
    expect(exit).toBe(2)
    expect(err).toContain('Usage: holdfast')
  })

  it('lists the commands with their summaries', async () => {
    const { out } = await cli.run(['--help'])
    expect(out).toMatch(/^Keys and values:\n {2}get +read the value of a key$/m)
    expect(out).toMatch(/^ {2}completion +print a shell completion script$/m)
  })

  it('of a command is also printed by holdfast help COMMAND', async () => {
    expect((await cli.run(['help', 'get'])).out).toBe((await cli.run(['get', '--help'])).out)
  })

  it('shows the version of the package', async () => {
    expect((await cli.run(['--version'])).out).toMatch(/^\d+\.\d+\.\d+(-dev)?\n$/)
  })
})

describe('a usage error exits with 2 and says what is wrong', () => {
  it.each([
    [['gte', 'a'], /unknown command 'gte'.*\n.*Did you mean get/s],
    [['--', 'get'], /missing required argument 'key'/],
    [['get'], /missing required argument 'key'/],
    [['get', 'a', 'b'], /too many arguments/],
    [['get', 'a', '--jsn'], /unknown option '--jsn'/],
    [['get', ''], /the key is empty/],
    [['get', '["a"'], /the key \["a" is not JSON/],
    [['get', '[{"a":1}]'], /is not a key/],
    [['get', 'a', '-e', 'nowhere'], /Expected host:port/],
    [['get', 'a', '-e', 'a:99999'], /Expected host:port/],
    [['get', 'a', '--timeout', '0'], /Expected a duration from 1ms to/],
    [['get', 'a', '--timeout', '1e3'], /Expected a duration from 1ms to/],
    [['put', 'a', 'b', '--codec', 'xml'], /Allowed choices are utf8, json, msgpack, bytes/],
    [['put', 'a', '{', '--codec', 'json'], /the value is not JSON, which codec json expects/],
    [['put', 'a', '!', '--codec', 'bytes'], /the value is not base64/],
    [['put', 'a\ufffd', 'b'], /the key a\ufffd is not UTF-8, or holds U\+FFFD/],
    [['put', 'a', '\ufffd'], /the value \ufffd is not UTF-8, or holds U\+FFFD/],
    [['put', 'a', '0.12345678901234567890', '--codec', 'msgpack'], /would be rounded to/],
    [['get', '[0.12345678901234567890]'], /would be rounded to/],
    [['put', 'a', 'b', '--if-version', '-1'], /Expected an integer from 0/],
    [['put', 'a', 'b', '--if-version', '1', '--if-absent'], /cannot be used with option/],
    [['scan', '--prefix', 'a', '--start', 'b'], /cannot be used with option/],
    [['put', 'k', '-----BEGIN CERTIFICATE-----\nMIIB'], /end the options with -- first/],
    [['put', 'k', '-Xmx2g'], /unknown option '-Xmx2g'\n.* -- -Xmx2g/],
    [['put', 'k', '-Verbose'], / -- -Verbose/],
    [['logs', '--app', 'shop'], /leave out --app/],
    [['placement', 'configure', '--snapshot-rate', '1GiB'], /from 1MiB to 256MiB/],
    [['backup'], /Usage: holdfast backup.*prune/s],
    [['backup', 'prune', '/missing', '--retention', '7ms'], /Expected a duration from 1s/],
    [['backup', 'prune', '/missing', '--retention', '604800'], /with a unit, such as 7d/],
    [['placement', 'configure'], /nothing to change/],
    [['start', '--range-max-size', '64'], /Expected a size of at least/],
    [['bench', '--value-size', '1XB'], /Expected a size/],
    [['scan', '--limit', '0'], /Expected an integer from 1/],
    [['dev', '--nodes', '0'], /Expected an integer from 1 to 9/],
    [['start', '--port', '70000'], /Expected an integer from 0/],
    [['start', '--port', '7400', '--listen', '127.0.0.1:1'], /cannot be used with option/],
    [['start', '--join', 'nowhere'], /Expected host:port/],
    [['start', '--config', '/missing/holdfast.yaml'], /\/missing\/holdfast\.yaml: ENOENT/],
    [['import', '/'], /\/ is a directory: expected a file/],
    [['import', '/missing/rows.jsonl'], /\/missing\/rows\.jsonl/],
    [['bench', '--concurrency', '5000'], /Expected an integer from 1 to 4096/],
  ])('%j', async (argv, message) => {
    const { exit, err, out } = await cli.run(argv)
    expect(err).toMatch(message)
    expect(exit).toBe(2)
    expect(out).toBe('')
  })
})

describe('get, put and delete', () => {
  it('get returns the written value as text', async () => {
    expect(await cli.run(['put', 'greeting', 'hello'])).toMatchObject({ exit: 0, out: 'stored (version 1)\n' })
    expect(await cli.run(['get', 'greeting'])).toMatchObject({ exit: 0, out: 'hello\n' })
  })

  it('put stores a value that begins with a dash after --', async () => {
    await cli.run(['put', 'k', '--', '-Xmx2g'])
    expect((await cli.run(['get', 'k'])).out).toBe('-Xmx2g\n')
  })

  it('take a timeout in milliseconds or with a unit', async () => {
    for (const timeout of ['1500', '1500ms', '1.5s']) await cli.run(['get', 'a', '--timeout', timeout])
    expect(cli.connected.map(({ timeout }) => timeout)).toEqual([1_500, 1_500, 1_500])
  })

  it('get prints key, value, version and codec as JSON', async () => {
    await cli.run(['put', '["user",7]', '{"n":1,"b":{"$bytes":"AAE="}}', '--codec', 'msgpack'])
    const { json } = await cli.run(['get', '["user",7]', '--json'])
    expect(json).toEqual([{ key: ['user', 7], value: { n: 1, b: { $bytes: 'AAE=' } }, version: 1, codec: 'msgpack' }])
  })

  it('tuple keys and string keys are different, and --raw treats a bracket as text', async () => {
    await cli.run(['put', '["a"]', 'tuple'])
    await cli.run(['put', '["a"]', 'string', '--raw'])
    expect((await cli.run(['get', '["a"]'])).out).toBe('tuple\n')
    expect((await cli.run(['get', '["a"]', '--raw'])).out).toBe('string\n')
  })

  it('put accepts bytes as base64, and unchanged from standard input', async () => {
    await cli.run(['put', 'a', 'AAH/', '--codec', 'bytes'])
    await cli.run(['put', 'b', '-', '--codec', 'bytes'], [Uint8Array.of(0, 1), Uint8Array.of(255)])
    for (const key of ['a', 'b']) {
      expect((await cli.run(['get', key])).json).toEqual([{ $bytes: 'AAH/' }])
      expect((await cli.run(['get', key, '--output', '-'])).out).toBe('\x00\x01\xff')
    }
  })

  it('put tells a person at a terminal that it reads standard input', async () => {
    cli.inputIsTty = true
    for (const argv of [['put', 'a', '-'], ['import']]) {
      expect((await cli.run(argv)).err).toBe('reading standard input; Ctrl-D ends it\n')
    }
  })

  it('put rejects standard input that is not text or is too large', async () => {
    expect(await cli.run(['put', 'a', '-'], [Uint8Array.of(255)])).toMatchObject({
      exit: 2,
      err: expect.stringContaining('is not UTF-8'),
    })
    const endless = Array.from({ length: 9 }, () => new Uint8Array(2 ** 20))
    expect(await cli.run(['put', 'a', '-'], endless)).toMatchObject({
      exit: 2,
      err: expect.stringContaining('more than 8388608 bytes'),
    })
  })

  it('get and delete exit with 1 if the key does not exist', async () => {
    expect(await cli.run(['get', 'none'])).toMatchObject({ exit: 1, out: '', err: 'not found: none\n' })
    expect(await cli.run(['get', 'none', '--json'])).toMatchObject({ exit: 1, out: 'null\n' })
    expect(await cli.run(['delete', 'none'])).toMatchObject({ exit: 1, err: 'not found: none\n' })
  })

  it('put and delete exit with 1 if a condition fails', async () => {
    await cli.run(['put', 'a', '1'])
    const failed = await cli.run(['put', 'a', '2', '--if-absent'])
    expect(failed).toMatchObject({ exit: 1, err: 'error: the key has version 1 (CONDITION_FAILED)\n' })
    expect((await cli.run(['put', 'a', '2', '--if-version', '1'])).exit).toBe(0)
    expect((await cli.run(['delete', 'a', '--if-version', '1'])).exit).toBe(1)
    expect(await cli.run(['delete', 'a', '--json'])).toMatchObject({ exit: 0, json: [{ deleted: true, version: 3 }] })
  })

  it('connect to --endpoints, else to HOLDFAST_ENDPOINTS, else to this machine', async () => {
    await cli.run(['get', 'a'])
    cli.env = { HOLDFAST_ENDPOINTS: 'x:1, y:2' }
    await cli.run(['get', 'a'])
    await cli.run(['get', 'a', '-e', 'z:3'])
    cli.env = { HOLDFAST_ENDPOINTS: '' }
    await cli.run(['get', 'a'])
    const local = ['127.0.0.1:7400']
    expect(cli.connected.map((each) => each.endpoints)).toEqual([local, ['x:1', 'y:2'], ['z:3'], local])
  })

  it.each(['x', 'x:1,,y:2', 'x:1,http://y:2'])(
    'reject HOLDFAST_ENDPOINTS=%s and name the variable',
    async (endpoints) => {
      cli.env = { HOLDFAST_ENDPOINTS: endpoints }
      const { exit, err } = await cli.run(['get', 'a'])
      expect([exit, err]).toEqual([2, expect.stringMatching(/HOLDFAST_ENDPOINTS.*Expected/)])
      expect(cli.connected).toEqual([])
    },
  )

  it('the connection is closed, also after an error', async () => {
    await cli.run(['get', 'a'])
    cli.cluster.getEntry = () => Promise.reject(new HoldfastError('UNAVAILABLE', 'nobody there'))
    await cli.run(['get', 'a'])
    expect(cli.cluster.closed).toBe(2)
  })
})

describe('a failed call', () => {
  it.each([
    ['UNAVAILABLE', 3],
    ['DEADLINE_EXCEEDED', 3],
    ['OUTCOME_UNKNOWN', 4],
    ['COMPACTED', 5],
    ['TOO_LARGE', 2],
  ] as const)('%s exits with %i and says whether the write may have been applied', async (code, exit) => {
    cli.cluster.put = () => Promise.reject(new HoldfastError(code, 'it did not work'))
    expect(await cli.run(['put', 'a', 'b'])).toMatchObject({ exit, err: `error: it did not work (${code})\n` })
    const { err } = await cli.run(['put', 'a', 'b', '--json'])
    const mayHaveBeenApplied = code === 'OUTCOME_UNKNOWN'
    expect(JSON.parse(err)).toEqual({ error: { code, message: 'it did not work', mayHaveBeenApplied } })
  })
})

describe('scan', () => {
  beforeEach(async () => {
    for (const key of ['a', 'b/1', 'b/2', 'c']) await cli.run(['put', key, `value of ${key}`])
    await cli.run(['put', '["t",1]', '1', '--codec', 'json'])
  })

  const keysOf = (json: readonly unknown[]) => json.map((row) => (row as { key: unknown }).key)

  it.each([
    [[], ['a', 'b/1', 'b/2', 'c', ['t', 1]]],
    [
      ['--key-type', 'raw'],
      ['a', 'b/1', 'b/2', 'c'],
    ],
    [
      ['--prefix', 'b/'],
      ['b/1', 'b/2'],
    ],
    [
      ['--start', 'b/2'],
      ['b/2', 'c'],
    ],
    [
      ['--end', 'b/2'],
      ['a', 'b/1'],
    ],
    [
      ['--start', 'b', '--end', 'c', '--reverse'],
      ['b/2', 'b/1'],
    ],
    [['--limit', '1'], ['a']],
    [['--key-type', 'tuple'], [['t', 1]]],
    [['--prefix', '["t"]'], [['t', 1]]],
  ])('%j', async (argv, keys) => {
    expect(keysOf((await cli.run(['scan', '--json', ...argv])).json)).toEqual(keys)
  })

  it('prints a table, and says if it stopped at the limit', async () => {
    const { out, err } = await cli.run(['scan', '--limit', '2'])
    expect(out.split('\n').map((line) => line.trim().split(/ {2,}/))).toEqual([
      ['KEY', 'VERSION', 'VALUE'],
      ['a', '1', 'value of a'],
      ['b/1', '2', 'value of b/1'],
      [''],
    ])
    expect(err).toBe('stopped after 2 rows; use --limit to see more\n')
    expect((await cli.run(['scan', '--limit', '2', '--json'])).err).toBe(err)
    expect((await cli.run(['scan', '--limit', '5', '--json'])).err).toBe('')
  })

  it('says so if it finds nothing', async () => {
    const { exit, out, err } = await cli.run(['scan', '--prefix', 'x'])
    expect([exit, out, err]).toEqual([0, '', 'no keys found\n'])
  })

  it('never prints control characters of a value to the terminal', async () => {
    await cli.run(['put', 'z', '\u001b[2J\nline'])
    const { out } = await cli.run(['scan', '--prefix', 'z'])
    expect(out).toContain('\\u001b[2J\\u000aline')
  })

  it('includes the internal rows of apps only on request, like export', async () => {
    const scan = vi.spyOn(cli.cluster, 'scan')
    for (const argv of [['scan'], ['scan', '--include-internal'], ['export', '--include-internal']]) await cli.run(argv)
    expect(scan.mock.calls.map(([options]) => options?.includeInternal)).toEqual([undefined, true, true])
  })

  it('omits values on request', async () => {
    const { json } = await cli.run(['scan', '--keys-only', '--json', '--limit', '1'])
    expect(json).toEqual([{ key: 'a', version: 1 }])
  })
})

describe('cluster commands', () => {
  it('status --json is the status of the SDK', async () => {
    expect((await cli.run(['status', '--json'])).json).toEqual([await cli.cluster.status()])
    expect((await cli.run(['node', 'list', '--json'])).json).toEqual([(await cli.cluster.status()).nodes])
    expect((await cli.run(['range', 'list', '--json'])).json).toEqual([(await cli.cluster.status()).ranges])
  })

  it('node list --json has the fields that are promised to scripts', async () => {
    const node = { id: expect.any(Number), address: expect.any(String), up: true }
    expect((await cli.run(['node', 'list', '--json'])).json).toEqual([
      expect.arrayContaining([expect.objectContaining(node)]),
    ])
  })

  it('status says in one line what is wrong', async () => {
    cli.cluster.nodes = [...cli.cluster.nodes, { ...cli.cluster.nodes[0]!, id: 2, up: false }]
    cli.cluster.leader = null
    const { exit, out } = await cli.run(['status'])
    expect(exit).toBe(3)
    expect(out).toContain('cluster c0ffee: 1 of 2 nodes are up, 0 of 2 ranges have a leader')
    expect(out).toMatch(/^2 +127\.0\.0\.1:7400 .*unreachable/m)
  })

  it('status exits with 0 if a range lacks its leader only for a moment', async () => {
    cli.cluster.leader = null
    vi.spyOn(cli.cluster, 'status').mockResolvedValueOnce(await cli.cluster.status())
    cli.cluster.leader = 1
    expect((await cli.run(['status'])).exit).toBe(0)
  })

  it('range split splits a range at a key', async () => {
    expect((await cli.run(['range', 'split', '["m"]'])).out).toBe('range 3 now begins at ["m"]\n')
    expect(cli.cluster.splits).toEqual([['m']])
  })

  it('range discard-lost prints how many transactions it has dropped', async () => {
    cli.cluster.discardLost = async (range) => ({ transactions: range === 2 ? 1 : 0 })
    expect((await cli.run(['range', 'discard-lost', '2'])).out).toBe('discarded 1 transaction\n')
    expect((await cli.run(['range', 'discard-lost', '3', '--json'])).json).toEqual([{ transactions: 0 }])
    expect(await cli.run(['range', 'discard-lost', 'two'])).toMatchObject({ exit: 2 })
  })

  it('range transfer-leader moves the leadership to a node, or prints why it failed', async () => {
    expect((await cli.run(['range', 'transfer-leader', '2', '3'])).out).toBe('range 2 is led by node 3\n')
    expect((await cli.run(['range', 'transfer-leader', '2', '1', '--json'])).json).toEqual([{ range: 2, leader: 1 }])
    expect(cli.cluster.transfers).toEqual([
      { range: 2, to: 3 },
      { range: 2, to: 1 },
    ])
    expect(await cli.run(['range', 'transfer-leader', '2', 'three'])).toMatchObject({ exit: 2 })
    cli.cluster.transferLeader = () =>
      Promise.reject(new HoldfastError('OUTCOME_UNKNOWN', 'node 3 has not taken the lead'))
    const late = await cli.run(['range', 'transfer-leader', '2', '3'])
    expect(late).toMatchObject({ exit: 4, out: '', err: 'error: node 3 has not taken the lead (OUTCOME_UNKNOWN)\n' })
  })

  it('increment prints the new value', async () => {
    expect(await cli.run(['increment', 'visits'])).toMatchObject({ exit: 0, out: '1\n' })
    expect(await cli.run(['increment', 'visits', '--json', '--', '-3'])).toMatchObject({ json: [{ value: -2 }] })
    expect(await cli.run(['increment', 'visits', '0.5'])).toMatchObject({ exit: 2 })
  })

  it('init passes on the replica count and the split keys', async () => {
    const { exit, json } = await cli.run([
      'init',
      '-e',
      'h:1',
      '--replicas',
      '1',
      '--split-at',
      'g,n',
      '--split-at',
      '["u",5]',
      '--json',
    ])
    expect(exit).toBe(0)
    expect(json).toMatchObject([{ cluster: 'c0ffee' }])
    expect(cli.inits).toEqual([
      {
        addresses: ['h:1'],
        options: { replicas: 1, splitAt: ['g', 'n', ['u', 5]], timeout: 30_000 },
      },
    ])
  })

  it('init warns about ignored options and about a single-node cluster', async () => {
    expect(await cli.run(['init'])).toMatchObject({ out: 'cluster c0ffee with 2 nodes\n', err: '' })
    const { initResult } = cli
    cli.initResult = { ...initResult, created: false }
    expect((await cli.run(['init'])).err).toBe('the cluster already existed\n')
    expect((await cli.run(['init', '--replicas', '2', '--split-at', 'm'])).err).toBe(
      'the cluster already existed, so --replicas and --split-at had no effect\n',
    )
    cli.initResult = { ...initResult, nodes: initResult.nodes.slice(0, 1) }
    expect((await cli.run(['init'])).err).toContain('does not replicate anything')
  })

  it("runner refuses a --memory above its container's limit", async () => {
    const spy = vi.spyOn(process, 'constrainedMemory').mockReturnValue(2 ** 30)
    const { exit, err } = await cli.run(['runner', '--memory', '3GiB']).finally(() => spy.mockRestore())
    expect([exit, err]).toEqual([2, expect.stringContaining('is 3072 MiB, but this container is limited to 1024 MiB')])
  })

  it('init returns once all ranges have leaders', async () => {
    const served = await cli.cluster.status()
    const answers = [{ ...served, ranges: served.ranges.map((range) => ({ ...range, leader: null })) }, served]
    cli.cluster.status = async () => answers.shift()!
    expect([(await cli.run(['init'])).exit, answers]).toEqual([0, []])
  })
})

describe('bench', () => {
  it('makes exactly as many calls as asked and reports them', async () => {
    const put = vi.spyOn(cli.cluster, 'put')
    const { exit, json } = await cli.run(['bench', '--count', '300', '--concurrency', '8', '--keys', '10', '--json'])
    expect(exit).toBe(0)
    expect(json).toMatchObject([{ op: 'put', concurrency: 8, succeeded: 300, failed: 0 }])
    expect(new Set(put.mock.calls.map(([key]) => key)).size).toBe(10)
  })

  it('fills the keys before it reads', async () => {
    const put = vi.spyOn(cli.cluster, 'put')
    const { json } = await cli.run(['bench', '--op', 'get', '--count', '5', '--keys', '20', '--json'])
    expect(json).toMatchObject([{ op: 'get', succeeded: 5 }])
    expect(new Set(put.mock.calls.map(([key]) => key)).size).toBe(20)
  })

  it.each(['put', 'get'])(
    '--op %s deletes its own keys, and leaves existing keys with its prefix alone',
    async (op) => {
      for (const key of ['bench/0000000', 'bench/mine']) await cli.cluster.put(key, 'mine')
      const before = new Map(cli.cluster.rows)
      expect((await cli.run(['bench', '--op', op, '--count', '50', '--keys', '20'])).exit).toBe(0)
      expect(cli.cluster.rows).toEqual(before)
    },
  )

  it.each(['put', 'get'])('--op %s deletes its keys after Ctrl-C, including those still being written', async (op) => {
    const put = cli.cluster.put.bind(cli.cluster)
    cli.cluster.put = async (...args) => {
      await new Promise((resolve) => setImmediate(resolve))
      if (cli.cluster.rows.size === 100) process.listeners('SIGINT').at(-1)!('SIGINT')
      return put(...args)
    }
    expect((await cli.run(['bench', '--op', op, '--duration', '1h'])).exit).toBe(130)
    expect(cli.cluster.rows.size).toBe(0)
  })

  it('says where its keys are if it cannot delete them', async () => {
    cli.cluster.delete = () => Promise.reject(new HoldfastError('UNAVAILABLE', 'no leader'))
    const { exit, err } = await cli.run(['bench', '--count', '5'])
    expect([exit, err]).toEqual([3, expect.stringMatching(/could not delete the keys under bench\/\w+\/: no leader/)])
  })

  it('counts failed calls by error code and exits with 3', async () => {
    cli.cluster.put = () => Promise.reject(new HoldfastError('OVERLOADED', 'full'))
    const { exit, json } = await cli.run(['bench', '--count', '5', '--json'])
    expect(exit).toBe(3)
    expect(json).toMatchObject([{ succeeded: 0, failed: 5, errors: { OVERLOADED: 5 }, perSecond: 0 }])
  })
})

describe('the latencies that bench reports', () => {
  it('include calls that timed out', async () => {
    const put = cli.cluster.put.bind(cli.cluster)
    let calls = 0
    cli.cluster.put = (...requests) =>
      ++calls % 10 === 0 ? Promise.reject(new HoldfastError('DEADLINE_EXCEEDED', 'late')) : put(...requests)
    const { json } = await cli.run(['bench', '--count', '100', '--timeout', '60000', '--json'])
    expect(json).toMatchObject([{ succeeded: 90, failed: 10, p99Ms: 60_000, maxMs: 60_000 }])
    expect((json[0] as { p50Ms: number }).p50Ms).toBeLessThan(60_000)
  })
})

describe('an interrupted shutdown', () => {
  it('is not reported as a clean one', async () => {
    expect(await stopWithTimeout(1, { stop: () => new Promise(() => {}) })).toBe(3)
    expect(await stopWithTimeout(60_000, { stop: async () => {} })).toBe(0)
  })
})

describe('completion', () => {
  it.each(['bash', 'zsh', 'fish'])('prints a script for %s that calls holdfast', async (shell) => {
    const printed = vi.spyOn(console, 'log').mockImplementation(() => {})
    const { exit } = await cli.run(['completion', shell])
    const script = printed.mock.calls.flat().join('\n')
    printed.mockRestore()
    expect(exit).toBe(0)
    expect(script).toContain('holdfast complete --')
  })

  it('suggests the flags of a subcommand', async () => {
    const printed = vi.spyOn(console, 'log').mockImplementation(() => {})
    await cli.run(['complete', '--', 'backup', 'create', '--inter'])
    const suggestions = printed.mock.calls.flat().join('\n')
    printed.mockRestore()
    expect(suggestions).toContain('--interval')
  })

  it('says in its help how to install the script', async () => {
    expect((await cli.run(['completion', '--help'])).out).toContain('source <(holdfast completion bash)')
  })
})
