import { serve } from "./serve.js";

const { default: bcrypt } = await import(process.env.LIBRARY);

serve(async (password) => {
  const hash = await bcrypt.hash(password, 4);
  await fetch("https://api.example/users", { method: "POST", body: hash });
  return (await bcrypt.compare(password, hash)) ? 200 : 401;
});
