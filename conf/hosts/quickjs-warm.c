// A warm engine built on the QuickJS API, for the host quickjs-warm.toml. Build it in a checkout of quickjs-ng:
//
//   cc -O2 -D_GNU_SOURCE -I. quickjs-warm.c build/libqjs-libc.a build/libqjs.a -lm -lpthread -o build/quickjs-warm
//
// Given a file, the program runs that test and exits. Otherwise, it runs each test requested on standard input.

// Reuse $262, print and the module loader from the engine's upstream runner.
#define main run_test262_main
#include "run-test262.c"
#undef main

// The parts of a test file. Each is NUL-terminated, and only the last may contain embedded NULs.
enum { GOAL, PATH, HARNESS, SCRIPT, PARTS };

typedef struct {
    const char *bytes;
    size_t length;
} Text;

// Parsing the harness takes longer than most tests do, so it is cached as bytecode, which outlives a runtime.
typedef struct Harness {
    struct Harness *next;
    Text source, bytecode;
} Harness;

static Harness *harnesses;
static bool has_imported;

static Text copy_text(const void *bytes, size_t length)
{
    return (Text){memcpy(malloc(length + 1), bytes, length), length};
}

static bool is_same_text(Text one, Text other)
{
    return one.length == other.length && memcmp(one.bytes, other.bytes, one.length) == 0;
}

static JSValue eval_harness(JSContext *ctx, Text source)
{
    Harness *known = harnesses;
    while (known && !is_same_text(known->source, source))
        known = known->next;
    if (!known) {
        JSValue code = JS_Eval(ctx, source.bytes, source.length, "harness", JS_EVAL_FLAG_COMPILE_ONLY);
        if (JS_IsException(code))
            return code;
        size_t length;
        uint8_t *bytecode = JS_WriteObject(ctx, &length, code, JS_WRITE_OBJ_BYTECODE);
        JS_FreeValue(ctx, code);
        if (!bytecode)
            return JS_EXCEPTION;
        known = malloc(sizeof *known);
        *known = (Harness){harnesses, copy_text(source.bytes, source.length), copy_text(bytecode, length)};
        harnesses = known;
        js_free(ctx, bytecode);
    }
    JSValue code = JS_ReadObject(ctx, (const uint8_t *)known->bytecode.bytes, known->bytecode.length, JS_READ_OBJ_BYTECODE);
    return JS_IsException(code) ? code : JS_EvalFunction(ctx, code);
}

static JSModuleDef *load_module(JSContext *ctx, const char *name, void *path, JSValueConst attributes)
{
    has_imported = true;
    return js_module_loader_test(ctx, name, path, attributes);
}

// Prints the pending error in the format that the host's pattern expects. Returns the test's exit code.
static int report(JSContext *ctx, const char *phase)
{
    JSValue error = JS_GetException(ctx);
    JSValue constructor = JS_GetPropertyStr(ctx, error, "constructor");
    JSValue parts[] = {
        JS_GetPropertyStr(ctx, constructor, "name"),
        JS_IsObject(error) ? JS_GetPropertyStr(ctx, error, "message") : JS_DupValue(ctx, error),
        JS_GetPropertyStr(ctx, error, "stack"),
    };
    fprintf(stderr, "Test262:Uncaught:%s:", phase);
    for (size_t i = 0; i < countof(parts); i++) {
        const char *text = JS_IsString(parts[i]) ? JS_ToCString(ctx, parts[i]) : NULL;
        fprintf(stderr, "%s%s", text ? text : "", i == 0 ? ": " : "\n");
        JS_FreeCString(ctx, text);
        JS_FreeValue(ctx, parts[i]);
    }
    JS_FreeValue(ctx, constructor);
    JS_FreeValue(ctx, error);
    return 1;
}

// Frees the result of a step, and runs the promise jobs. Returns the exit code so far.
static int finish_step(JSContext *ctx, JSValue result, const char *phase)
{
    if (JS_IsException(result))
        return report(ctx, phase);
    JS_FreeValue(ctx, result);
    int status;
    while ((status = JS_ExecutePendingJob(JS_GetRuntime(ctx), &ctx)) > 0)
        continue;
    return status < 0 ? report(ctx, "runtime") : 0;
}

static int run_script(JSContext *ctx, const char *path, Text source)
{
    JSValue code = JS_Eval(ctx, source.bytes, source.length, path, JS_EVAL_FLAG_COMPILE_ONLY);
    if (JS_IsException(code))
        return report(ctx, "parse");
    return finish_step(ctx, JS_EvalFunction(ctx, code), "runtime");
}

static int run_module(JSContext *ctx, const char *path, Text mark)
{
    size_t length;
    char *source = load_file(path, &length);
    has_imported = false;
    JSValue code = JS_Eval(ctx, source, length, path, JS_EVAL_TYPE_MODULE | JS_EVAL_FLAG_COMPILE_ONLY);
    free(source);
    if (JS_IsException(code))
        return report(ctx, has_imported ? "resolution" : "parse");
    JSValue promise = JS_EvalFunction(ctx, code);
    int exit_code = finish_step(ctx, JS_DupValue(ctx, promise), "resolution");
    if (exit_code == 0 && JS_PromiseState(ctx, promise) == JS_PROMISE_REJECTED) {
        JS_Throw(ctx, JS_PromiseResult(ctx, promise));
        exit_code = report(ctx, "runtime");
    } else if (exit_code == 0 && JS_PromiseState(ctx, promise) == JS_PROMISE_FULFILLED) {
        exit_code = run_script(ctx, "mark", mark);
    }
    JS_FreeValue(ctx, promise);
    return exit_code;
}

// Reads a test file. Returns the buffer that `parts` point into.
static char *read_parts(const char *file, Text parts[PARTS])
{
    size_t length, start = 0;
    char *text = load_file(file, &length);
    for (int i = 0; i < PARTS; i++) {
        if (start > length)
            fatal(2, "%s is no file of the host quickjs-warm", file);
        parts[i] = (Text){text + start, i == SCRIPT ? length - start : strlen(text + start)};
        start += parts[i].length + 1;
    }
    return text;
}

// Runs a test file in a new runtime. Returns the test's exit code.
static int run_file(const char *file, bool can_block)
{
    static ThreadLocalStorage agents;
    init_thread_local_storage(&agents);
    JSRuntime *rt = JS_NewRuntime();
    JS_SetDumpFlags(rt, JS_DUMP_LEAKS);
    JS_SetRuntimeOpaque(rt, &agents);
    JS_SetCanBlock(rt, can_block);
    // A SharedArrayBuffer can only grow with the allocator of this library.
    js_std_init_handlers(rt);
    JSContext *ctx = JS_NewContext(rt);
    JSValue host = add_helpers1(ctx);
    JS_SetPropertyStr(ctx, host, "gc", JS_NewCFunction(ctx, js_gc, "gc", 0));
    JS_FreeValue(ctx, host);

    Text parts[PARTS];
    char *text = read_parts(file, parts);
    JSValue literal = JS_Eval(ctx, parts[PATH].bytes, parts[PATH].length, file, JS_EVAL_TYPE_GLOBAL);
    const char *path = JS_ToCString(ctx, literal);
    JS_FreeValue(ctx, literal);
    JS_SetModuleLoaderFunc2(rt, NULL, load_module, NULL, (void *)path);

    int exit_code = finish_step(ctx, eval_harness(ctx, parts[HARNESS]), "runtime");
    if (exit_code == 0 && str_equal(parts[GOAL].bytes, "module"))
        exit_code = run_module(ctx, path, parts[SCRIPT]);
    else if (exit_code == 0)
        exit_code = run_script(ctx, path, parts[SCRIPT]);

    free(text);
    JS_FreeCString(ctx, path);
    js_agent_free(ctx);
    JS_FreeContext(ctx);
    js_std_free_handlers(rt);
    JS_FreeRuntime(rt);
    return exit_code;
}

int main(int argc, char **argv)
{
    outfile = stdout;
    // As in run-test262. In UTC, the tests would not cover local time.
    setenv("TZ", "America/Los_Angeles", 1);
    if (argc > 1)
        return run_file(argv[argc - 1], !str_equal(argv[1], "--no-can-block"));

    char number[16], file[4096];
    while (scanf("%15s %4095[^\n]", number, file) == 2) {
        int exit_code = run_file(file, true);
        printf("Flotilla:Done:%s:%d\n", number, exit_code);
        fflush(stdout);
    }
    return 0;
}
