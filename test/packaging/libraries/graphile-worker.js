import { serve } from "./serve.js";

const { run } = await import(process.env.LIBRARY);

const runner = await run({
  connectionString: process.env.DATABASE_URL,
  concurrency: 2,
  taskList: { mail: ({ user }) => fetch("https://api.example/mails", { method: "POST", body: user }) },
});
serve(async (user) => {
  await runner.addJob("mail", { user });
});
await runner.promise;
